//! An [`Accelerator`] on Vulkan or Metal: one shader that multiplies matrices. Nothing stays on the device between calls.

use orrery_base::{Error, Result, SqlState};
use orrery_vector::Accelerator;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc;
use std::time::Duration;
use wgpu::BufferUsages as Usage;

/// As in the shader.
const TILE: u32 = 16;
/// A block of either side has at most so many rows and floats, so that its buffers fit every device and a dispatch is short.
const BLOCK_ROW_COUNT: usize = 2048;
const BLOCK_FLOAT_COUNT: usize = 1 << 20;
/// After this a device counts as hung.
const WAIT_MAX: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub struct Gpu {
    device: wgpu::Device,
    queue: wgpu::Queue,
    pipeline: wgpu::ComputePipeline,
    /// A driver's threads do not survive a fork.
    process: u32,
}

impl Gpu {
    /// Opens the fastest device, which may be a software one. Errors: 55000 if there is none.
    pub fn open() -> Result<Gpu> {
        let wanted = wgpu::RequestAdapterOptions {
            power_preference: wgpu::PowerPreference::HighPerformance,
            ..Default::default()
        };
        let adapter =
            pollster::block_on(wgpu::Instance::default().request_adapter(&wanted)).map_err(unusable)?;
        let needs = wgpu::DeviceDescriptor {
            required_limits: wgpu::Limits::downlevel_defaults(),
            ..Default::default()
        };
        let (device, queue) = pollster::block_on(adapter.request_device(&needs)).map_err(unusable)?;
        let pipeline = checked(&device, || {
            device.create_compute_pipeline(&wgpu::ComputePipelineDescriptor {
                label: None,
                layout: None,
                module: &device.create_shader_module(wgpu::include_wgsl!("products.wgsl")),
                entry_point: None,
                compilation_options: Default::default(),
                cache: None,
            })
        })?;
        Ok(Gpu { device, queue, pipeline, process: std::process::id() })
    }

    fn buffer(&self, byte_count: usize, usage: Usage) -> wgpu::Buffer {
        self.device.create_buffer(&wgpu::BufferDescriptor {
            label: None,
            size: byte_count as u64,
            usage,
            mapped_at_creation: false,
        })
    }

    fn upload<T: bytemuck::Pod>(&self, values: &[T], usage: Usage) -> wgpu::Buffer {
        let buffer = self.buffer(size_of_val(values), usage | Usage::COPY_DST);
        self.queue.write_buffer(&buffer, 0, bytemuck::cast_slice(values));
        buffer
    }

    fn block(&self, left: &[f32], right: &[f32], dimensions: usize) -> Option<Vec<f32>> {
        let shape = [left.len() / dimensions, right.len() / dimensions, dimensions, 0];
        let (byte_count, shape) = (4 * shape[0] * shape[1], shape.map(|it| it as u32));
        let buffers = [
            self.upload(&shape, Usage::UNIFORM),
            self.upload(left, Usage::STORAGE),
            self.upload(right, Usage::STORAGE),
            self.buffer(byte_count, Usage::STORAGE | Usage::COPY_SRC),
        ];
        let entries = (0..)
            .zip(&buffers)
            .map(|(binding, it)| wgpu::BindGroupEntry { binding, resource: it.as_entire_binding() });
        let bindings = self.device.create_bind_group(&wgpu::BindGroupDescriptor {
            label: None,
            layout: &self.pipeline.get_bind_group_layout(0),
            entries: &Vec::from_iter(entries),
        });
        let mut commands = self.device.create_command_encoder(&Default::default());
        let mut pass = commands.begin_compute_pass(&Default::default());
        pass.set_pipeline(&self.pipeline);
        pass.set_bind_group(0, &bindings, &[]);
        pass.dispatch_workgroups(shape[1].div_ceil(TILE), shape[0].div_ceil(TILE), 1);
        drop(pass);
        let result = self.buffer(byte_count, Usage::MAP_READ | Usage::COPY_DST);
        commands.copy_buffer_to_buffer(&buffers[3], 0, &result, 0, None);
        self.queue.submit([commands.finish()]);
        let (sender, mapped) = mpsc::channel();
        result.map_async(wgpu::MapMode::Read, .., move |outcome| sender.send(outcome).unwrap_or(()));
        self.device.poll(wgpu::PollType::Wait { submission_index: None, timeout: Some(WAIT_MAX) }).ok()?;
        // Another thread's poll may be the one that runs the callback.
        mapped.recv_timeout(WAIT_MAX).ok()?.ok()?;
        bytemuck::try_cast_slice(&result.get_mapped_range(..).ok()?).ok().map(<[f32]>::to_vec)
    }
}

impl Accelerator for Gpu {
    fn dot_products(&self, left: &[f32], right: &[f32], dimensions: usize) -> Option<Vec<f32>> {
        if self.process != std::process::id()
            || [left, right].iter().any(|it| it.len().checked_rem(dimensions) != Some(0))
        {
            return None;
        }
        let (width, step) =
            (right.len() / dimensions, (BLOCK_FLOAT_COUNT / dimensions).clamp(1, BLOCK_ROW_COUNT));
        let mut products = vec![0.0; left.len() / dimensions * width];
        for (top, left) in (0..).step_by(step).zip(left.chunks(step * dimensions)) {
            for (start, right) in (0..).step_by(step).zip(right.chunks(step * dimensions)) {
                let block = checked(&self.device, || self.block(left, right, dimensions)).ok()??;
                for (row, part) in block.chunks(right.len() / dimensions).enumerate() {
                    products[(top + row) * width + start..][..part.len()].copy_from_slice(part);
                }
            }
        }
        Some(products)
    }
}

/// Runs `work`, and gives the device's errors as a result. wgpu reports some, such as a lost device, only by a panic.
fn checked<T>(device: &wgpu::Device, work: impl FnOnce() -> T) -> Result<T> {
    use wgpu::ErrorFilter::{Internal, OutOfMemory, Validation};
    let scopes = [Internal, OutOfMemory, Validation].map(|it| device.push_error_scope(it));
    let mut outcome = catch_unwind(AssertUnwindSafe(work)).map_err(|_| unusable("the device failed"));
    for scope in scopes.into_iter().rev() {
        if let Some(error) = pollster::block_on(scope.pop()) {
            outcome = Err(unusable(error));
        }
    }
    outcome
}

fn unusable(cause: impl std::fmt::Display) -> Error {
    Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "no usable GPU was found")
        .with_detail(cause.to_string())
        .with_hint("Install the device's Vulkan driver, or leave the option out.")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The elements are small integers, so sums are exact in any order.
    fn check(gpu: &Gpu, [left_count, right_count, dimensions]: [usize; 3]) {
        let matrix = |count, prime: usize| {
            Vec::from_iter((0..count * dimensions).map(|it: usize| (it * it % prime % 19) as f32 - 9.0))
        };
        let (left, right) = (matrix(left_count, 100_003), matrix(right_count, 65_537));
        let dot = |a: &[f32], b: &[f32]| a.iter().zip(b).map(|(a, b)| a * b).sum::<f32>();
        let expected = left.chunks(dimensions).flat_map(|a| right.chunks(dimensions).map(move |b| dot(a, b)));
        assert!(
            gpu.dot_products(&left, &right, dimensions) == Some(expected.collect()),
            "{left_count} × {right_count} × {dimensions}"
        );
    }

    #[test]
    fn products_are_those_of_the_cpu_across_tiles_blocks_and_threads() {
        let gpu = &Gpu::open().unwrap();
        std::thread::scope(|scope| {
            for shape in [
                [0, 3, 4],
                [1, 1, 1],
                [16, 16, 16],
                [17, 33, 385],
                [2050, 3, 5],
                [3, 4100, 5],
                [2, 70, 16_000],
            ] {
                scope.spawn(move || check(gpu, shape));
            }
        });
    }

    #[test]
    fn a_lost_device_leaves_the_work_to_the_cpu() {
        let gpu = Gpu::open().unwrap();
        gpu.device.destroy();
        assert_eq!(gpu.dot_products(&[1.0], &[2.0], 1), None);
    }
}
