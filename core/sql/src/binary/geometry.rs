//! The binary formats of the geometric types and of `cube`, to and from their texts.

use super::Reader;
use super::receive::require;
use orrery_base::Result;
use orrery_types::text_backed::TextBacked;
use orrery_types::text_backed::cube::{Cube, DIMENSION_COUNT_MAX};
use orrery_types::text_backed::geometry::{BoundingBox, Circle, Point, Polygon};

/// This bit beside the number of a cube's dimensions says that only one corner follows.
const IS_POINT: u32 = 1 << 31;

pub(super) fn send(out: &mut Vec<u8>, text: &str, ty: TextBacked) -> Result<()> {
    let numbers = match ty {
        TextBacked::Point => text.parse().map(|Point { x, y }| vec![x, y])?,
        TextBacked::Box => {
            text.parse().map(|BoundingBox { low, high }| vec![high.x, high.y, low.x, low.y])?
        }
        TextBacked::Circle => {
            text.parse().map(|Circle { center, radius }| vec![center.x, center.y, radius])?
        }
        TextBacked::Polygon => {
            let Polygon { vertices } = text.parse()?;
            out.extend((vertices.len() as u32).to_be_bytes());
            vertices.iter().flat_map(|vertex| [vertex.x, vertex.y]).collect()
        }
        _ => {
            debug_assert_eq!(ty, TextBacked::Cube);
            let cube: Cube = text.parse()?;
            let (flag, corner_count) = if cube.is_point() { (IS_POINT, 1) } else { (0, 2) };
            out.extend((cube.sides.len() as u32 | flag).to_be_bytes());
            (0..corner_count).flat_map(|end: usize| cube.sides.iter().map(move |side| side[end])).collect()
        }
    };
    out.extend(numbers.into_iter().flat_map(f64::to_be_bytes));
    Ok(())
}

pub(super) fn receive(reader: &mut Reader<'_>, ty: TextBacked) -> Result<String> {
    Ok(match ty {
        TextBacked::Point => point(reader)?.to_string(),
        TextBacked::Box => BoundingBox::new(point(reader)?, point(reader)?).to_string(),
        TextBacked::Circle => Circle { center: point(reader)?, radius: reader.f64()? }.to_string(),
        TextBacked::Polygon => {
            let count = reader.u32()?;
            require(count > 0)?;
            Polygon { vertices: (0..count).map(|_| point(reader)).collect::<Result<_>>()? }.to_string()
        }
        _ => {
            debug_assert_eq!(ty, TextBacked::Cube);
            let header = reader.u32()?;
            let count = (header & !IS_POINT) as usize;
            require(count <= DIMENSION_COUNT_MAX)?;
            let mut cube: Cube = (0..count).map(|_| reader.f64().map(|x| [x, x])).collect::<Result<_>>()?;
            if header & IS_POINT == 0 {
                for [_, second] in &mut cube.sides {
                    *second = reader.f64()?;
                }
            }
            cube.to_string()
        }
    })
}

fn point(reader: &mut Reader<'_>) -> Result<Point> {
    Ok(Point { x: reader.f64()?, y: reader.f64()? })
}
