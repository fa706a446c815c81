//! What is asked of the shop.

use super::tables::{self, CUSTOMERS, Customer, ITEMS, ORDERS, PRODUCTS, Product, REVIEWS};
use crate::calendar::Pattern::{Leisure, Nightly, Office};
use crate::stream::Template;
use crate::value::values;

pub static TEMPLATES: &[Template] = &[
    Template {
        name: "product",
        share: 200,
        pattern: Leisure,
        sql: "SELECT name, brand, price_cents, stock FROM products WHERE id = $1",
        values: |client| values![client.popular(&PRODUCTS)],
    },
    Template {
        name: "sign_in",
        share: 80,
        pattern: Leisure,
        sql: "SELECT id, name, tier FROM customers WHERE lower(email) = $1",
        values: |client| {
            let id = client.popular(&CUSTOMERS);
            values![tables::name_and_email(&client.data, id).1.to_lowercase()]
        },
    },
    Template {
        name: "browse",
        share: 110,
        pattern: Leisure,
        sql: "SELECT id, name, price_cents FROM products \
              WHERE category_id = $1 AND price_cents BETWEEN $2 AND $3 ORDER BY price_cents, id LIMIT 20",
        values: |client| {
            let id = client.any(&PRODUCTS);
            let product = Product::of(&client.data, id);
            values![product.category_id, product.price_cents * 9 / 10, product.price_cents * 11 / 10]
        },
    },
    Template {
        name: "rating",
        share: 80,
        pattern: Leisure,
        sql: "SELECT stars, count(*) FROM reviews WHERE product_id = $1 GROUP BY stars ORDER BY stars",
        values: |client| values![client.popular(&PRODUCTS)],
    },
    Template {
        name: "latest_reviews",
        share: 60,
        pattern: Leisure,
        sql: "SELECT c.name, r.stars, r.body FROM reviews r JOIN customers c ON c.id = r.customer_id \
              WHERE r.product_id = $1 ORDER BY r.written_at DESC LIMIT 5",
        values: |client| values![client.popular(&PRODUCTS)],
    },
    Template {
        name: "order_history",
        share: 80,
        pattern: Leisure,
        sql: "SELECT id, status, total_cents FROM orders \
              WHERE customer_id = $1 ORDER BY placed_at DESC LIMIT 10",
        values: |client| values![client.popular(&CUSTOMERS)],
    },
    Template {
        name: "order_details",
        share: 70,
        pattern: Leisure,
        sql: "SELECT o.status, p.name, i.quantity, i.price_cents \
              FROM orders o JOIN items i ON i.order_id = o.id JOIN products p ON p.id = i.product_id \
              WHERE o.id = $1 ORDER BY i.id",
        values: |client| values![client.any(&ORDERS)],
    },
    Template {
        name: "place_order",
        share: 50,
        pattern: Leisure,
        sql: "INSERT INTO orders VALUES ($1, $2, $3, $4, 'pending', $5)",
        values: |client| {
            let id = client.new_id(&ORDERS);
            [tables::order(&client.data, id), values![client.now()]].concat()
        },
    },
    Template {
        name: "add_item",
        share: 100,
        pattern: Leisure,
        sql: "INSERT INTO items VALUES ($1, $2, $3, $4, $5)",
        values: |client| {
            let id = client.new_id(&ITEMS);
            tables::item(&client.data, id, client.last_id(&ORDERS))
        },
    },
    Template {
        name: "write_review",
        share: 15,
        pattern: Leisure,
        sql: "INSERT INTO reviews VALUES ($1, $2, $3, $4, $5, $6)",
        values: |client| {
            let id = client.new_id(&REVIEWS);
            [tables::review(&client.data, id), values![client.now()]].concat()
        },
    },
    Template {
        name: "remove_item",
        share: 10,
        pattern: Office,
        sql: "DELETE FROM items WHERE order_id = $1 AND quantity = 1",
        values: |client| values![client.any(&ORDERS)],
    },
    Template {
        name: "packing_list",
        share: 30,
        pattern: Office,
        sql: "SELECT c.tier, count(*), sum(i.quantity) \
              FROM orders o JOIN customers c ON c.id = o.customer_id JOIN items i ON i.order_id = o.id \
              WHERE o.status = 'pending' AND o.ship_country = $1 GROUP BY c.tier ORDER BY c.tier",
        values: |client| {
            let id = client.any(&CUSTOMERS);
            values![Customer::of(&client.data, id).country()]
        },
    },
    Template {
        name: "ship_order",
        share: 50,
        pattern: Office,
        sql: "UPDATE orders SET status = 'shipped' \
              WHERE id = (SELECT id FROM orders WHERE status = 'pending' ORDER BY placed_at LIMIT 1)",
        values: |_| values![],
    },
    Template {
        name: "segment",
        share: 25,
        pattern: Office,
        sql: "SELECT id, email FROM customers \
              WHERE country = $1 AND city = $2 AND tier = $3 ORDER BY email LIMIT 50",
        values: |client| {
            let id = client.any(&CUSTOMERS);
            let customer = Customer::of(&client.data, id);
            values![customer.country(), customer.city(&client.data), customer.tier()]
        },
    },
    Template {
        name: "product_sales",
        share: 30,
        pattern: Office,
        sql: "SELECT sum(quantity), sum(quantity * price_cents) FROM items WHERE product_id = $1",
        values: |client| values![client.popular(&PRODUCTS)],
    },
    Template {
        name: "revenue_report",
        share: 10,
        pattern: Nightly,
        sql: "SELECT c.department, count(*), sum(i.quantity * i.price_cents) \
              FROM orders o JOIN items i ON i.order_id = o.id JOIN products p ON p.id = i.product_id \
              JOIN categories c ON c.id = p.category_id \
              WHERE o.placed_at >= $1 AND o.placed_at < $2 GROUP BY c.department ORDER BY c.department",
        values: |client| {
            let (from, to) = client.period(2);
            values![from, to]
        },
    },
];
