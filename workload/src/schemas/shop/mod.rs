//! A shop: customers look products and orders up in the evening, staff ship by day, reports run at night.

mod tables;
mod templates;

use super::Definition;
use tables::{CATEGORIES, CUSTOMERS, ITEMS, ORDERS, PRODUCTS, REVIEWS};

pub static DEFINITION: Definition = Definition {
    tables: &[&CATEGORIES, &CUSTOMERS, &PRODUCTS, &ORDERS, &ITEMS, &REVIEWS],
    templates: templates::TEMPLATES,
    indexes: &[
        "CREATE INDEX customers_email ON customers (lower(email))",
        "CREATE INDEX customers_place ON customers (city, country, tier)",
        "CREATE INDEX products_category ON products (category_id, price_cents)",
        "CREATE INDEX orders_customer ON orders (customer_id, placed_at)",
        "CREATE INDEX orders_status ON orders (status, placed_at)",
        "CREATE INDEX orders_placed ON orders (placed_at)",
        "CREATE INDEX items_order ON items (order_id)",
        "CREATE INDEX items_product ON items (product_id, quantity, price_cents)",
        "CREATE INDEX reviews_product ON reviews (product_id, written_at, stars)",
    ],
    // The warehouse recalls most orders: the rare status becomes the usual one.
    drift: &["UPDATE orders SET status = 'pending' WHERE id % 5 < 3"],
};
