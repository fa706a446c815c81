//! The shop's rows. A city is in one country; brand and price follow the category; an order goes to its customer's
//! country and is larger for a higher tier; each country has favourite products; stars follow the product.

use crate::data::{Data, Size, Table};
use crate::draws::Draws;
use crate::value::Value::{self, Timestamp};
use crate::value::values;

const COUNTRIES: [&str; 12] = ["US", "DE", "GB", "FR", "JP", "BR", "IN", "CA", "ES", "PL", "SE", "NZ"];
const DEPARTMENTS: [&str; 5] = ["books", "garden", "kitchen", "sports", "electronics"];
const CITIES_A_COUNTRY: u64 = 25;

pub static CATEGORIES: Table = Table {
    name: "categories",
    columns: &["id bigint PRIMARY KEY", "name text NOT NULL", "department text NOT NULL"],
    size: Size::Fixed(40),
    row: |data, id| values![id, data.draws("categories", id).name(), DEPARTMENTS[department(id) as usize]],
};

pub static CUSTOMERS: Table = Table {
    name: "customers",
    columns: &[
        "id bigint PRIMARY KEY",
        "email text NOT NULL",
        "name text NOT NULL",
        "country text NOT NULL",
        "city text NOT NULL",
        "tier text NOT NULL",
        "joined_at timestamp NOT NULL",
    ],
    size: Size::Scaled(15_000),
    row: |data, id| {
        let (customer, joined_at) = (Customer::of(data, id), Timestamp(data.early_time(&CUSTOMERS, id)));
        let (name, email) = name_and_email(data, id);
        values![id, email, name, customer.country(), customer.city(data), customer.tier(), joined_at]
    },
};

pub static PRODUCTS: Table = Table {
    name: "products",
    columns: &[
        "id bigint PRIMARY KEY",
        "category_id bigint NOT NULL",
        "brand text NOT NULL",
        "name text NOT NULL",
        "price_cents bigint NOT NULL",
        "stock bigint NOT NULL",
    ],
    size: Size::Scaled(5_000),
    row: |data, id| {
        let (product, mut draws) = (Product::of(data, id), data.draws("products", id));
        let brand = data.draws("brand", product.category_id * 8 + draws.zipf(8, 0)).name();
        values![id, product.category_id, brand, draws.sentence(3), product.price_cents, draws.zipf(500, 10)]
    },
};

pub static ORDERS: Table = Table {
    name: "orders",
    columns: &[
        "id bigint PRIMARY KEY",
        "customer_id bigint NOT NULL",
        "ship_country text NOT NULL",
        "total_cents bigint NOT NULL",
        "status text NOT NULL",
        "placed_at timestamp NOT NULL",
    ],
    size: Size::Scaled(50_000),
    row: |data, id| {
        let status = match data.is_recent(&ORDERS, id) {
            true => "pending",
            false => {
                data.draws("status", id).pick_weighted(&[("shipped", 93), ("returned", 5), ("cancelled", 2)])
            }
        };
        [order(data, id), values![status, Timestamp(data.time(&ORDERS, id))]].concat()
    },
};

pub static ITEMS: Table = Table {
    name: "items",
    columns: &[
        "id bigint PRIMARY KEY",
        "order_id bigint NOT NULL",
        "product_id bigint NOT NULL",
        "quantity bigint NOT NULL",
        "price_cents bigint NOT NULL",
    ],
    size: Size::Scaled(110_000),
    row: |data, id| {
        let order_id = data.contemporary(&ORDERS, &ITEMS, id) + data.draws("order of item", id).below(2);
        item(data, id, order_id)
    },
};

pub static REVIEWS: Table = Table {
    name: "reviews",
    columns: &[
        "id bigint PRIMARY KEY",
        "product_id bigint NOT NULL",
        "customer_id bigint NOT NULL",
        "stars bigint NOT NULL",
        "body text",
        "written_at timestamp NOT NULL",
    ],
    size: Size::Scaled(20_000),
    row: |data, id| [review(data, id), values![Timestamp(data.time(&REVIEWS, id))]].concat(),
};

/// What other tables know of a customer.
pub struct Customer {
    country: u64,
    city: u64,
    tier: u64,
}

impl Customer {
    pub fn of(data: &Data, id: u64) -> Self {
        let mut draws = data.draws("customer", id);
        let (country, city) = (draws.zipf(COUNTRIES.len() as u64, 0), draws.zipf(CITIES_A_COUNTRY, 0));
        // The largest city of a country has the richer customers.
        let tiers = if city == 0 { [(0, 55), (1, 30), (2, 15)] } else { [(0, 88), (1, 10), (2, 2)] };
        Customer { country, city, tier: draws.pick_weighted(&tiers) }
    }

    pub fn country(&self) -> &'static str {
        COUNTRIES[self.country as usize]
    }

    pub fn city(&self, data: &Data) -> String {
        let number = self.country * CITIES_A_COUNTRY + self.city;
        format!("{} {number}", data.draws("city", number).name())
    }

    pub fn tier(&self) -> &'static str {
        ["basic", "silver", "gold"][self.tier as usize]
    }
}

/// What other tables know of a product.
pub struct Product {
    pub category_id: u64,
    pub price_cents: u64,
    usual_stars: u64,
}

impl Product {
    pub fn of(data: &Data, id: u64) -> Self {
        let mut draws = data.draws("product", id);
        let category_id = 1 + draws.zipf(data.count(&CATEGORIES), 2);
        let price_cents = (draws.between(5, 30) << (2 * department(category_id))) * 100 - 1;
        Product { category_id, price_cents, usual_stars: draws.pick_skewed(&[5, 4, 3, 2, 1]) }
    }
}

/// The address has capitals, as people type it.
pub fn name_and_email(data: &Data, customer_id: u64) -> (String, String) {
    let mut draws = data.draws("customers", customer_id);
    let (first, last) = (draws.name(), draws.name());
    let domain = draws.pick_skewed(&["example.com", "example.org", "example.net"]);
    (format!("{first} {last}"), format!("{first}.{last}{customer_id}@{domain}"))
}

/// An order without its status and time.
pub fn order(data: &Data, id: u64) -> Vec<Value> {
    let (customer_id, mut draws) = (customer_of_order(data, id), data.draws("orders", id));
    let customer = Customer::of(data, customer_id);
    let country = if draws.percent(95) { customer.country() } else { draws.pick(&COUNTRIES) };
    values![id, customer_id, country, (500 + draws.zipf(50_000, 2_000)) << customer.tier]
}

pub fn item(data: &Data, id: u64, order_id: u64) -> Vec<Value> {
    let mut draws = data.draws("items", id);
    let product_id = product_for(data, customer_of_order(data, order_id), &mut draws);
    let price_cents = Product::of(data, product_id).price_cents;
    let quantity = 1 + draws.zipf(if price_cents < 5_000 { 6 } else { 2 }, 0);
    values![id, order_id, product_id, quantity, price_cents]
}

/// A review without its time.
pub fn review(data: &Data, id: u64) -> Vec<Value> {
    let mut draws = data.draws("reviews", id);
    let customer_id = data.popular(&CUSTOMERS, &mut draws);
    let product_id = product_for(data, customer_id, &mut draws);
    let stars =
        if draws.percent(70) { Product::of(data, product_id).usual_stars } else { draws.between(1, 5) };
    let body = draws.percent(if stars <= 2 { 90 } else { 40 }).then(|| draws.sentence(16));
    values![id, product_id, customer_id, stars, body]
}

fn department(category_id: u64) -> u64 {
    category_id % DEPARTMENTS.len() as u64
}

fn customer_of_order(data: &Data, order_id: u64) -> u64 {
    data.popular(&CUSTOMERS, &mut data.draws("customer of order", order_id))
}

/// Half of what is bought is popular everywhere, half in the customer's country.
fn product_for(data: &Data, customer_id: u64, draws: &mut Draws) -> u64 {
    let shift = if draws.percent(50) { Customer::of(data, customer_id).country } else { 0 };
    (data.popular(&PRODUCTS, draws) - 1 + shift) % data.count(&PRODUCTS) + 1
}
