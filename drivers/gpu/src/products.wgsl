// products = left × rightᵀ. A workgroup computes one square tile, and reads its inputs through shared memory.

const TILE = 16u;

struct Shape {
    left_count: u32,
    right_count: u32,
    dimensions: u32,
    padding: u32,
}

@group(0) @binding(0) var<uniform> shape: Shape;
@group(0) @binding(1) var<storage, read> left: array<f32>;
@group(0) @binding(2) var<storage, read> right: array<f32>;
@group(0) @binding(3) var<storage, read_write> products: array<f32>;

var<workgroup> left_tile: array<array<f32, TILE>, TILE>;
var<workgroup> right_tile: array<array<f32, TILE>, TILE>;

@compute @workgroup_size(TILE, TILE)
fn main(@builtin(workgroup_id) tile: vec3<u32>, @builtin(local_invocation_id) own: vec3<u32>) {
    let row = tile.y * TILE + own.y;
    let loaded = tile.x * TILE + own.y;
    var sum = 0.0;
    for (var start = 0u; start < shape.dimensions; start += TILE) {
        let place = start + own.x;
        var a = 0.0;
        var b = 0.0;
        if place < shape.dimensions && row < shape.left_count {
            a = left[row * shape.dimensions + place];
        }
        if place < shape.dimensions && loaded < shape.right_count {
            b = right[loaded * shape.dimensions + place];
        }
        left_tile[own.y][own.x] = a;
        right_tile[own.x][own.y] = b;
        workgroupBarrier();
        for (var i = 0u; i < TILE; i++) {
            sum += left_tile[own.y][i] * right_tile[i][own.x];
        }
        workgroupBarrier();
    }
    let column = tile.x * TILE + own.x;
    if row < shape.left_count && column < shape.right_count {
        products[row * shape.right_count + column] = sum;
    }
}
