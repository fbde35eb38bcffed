create table invoices (subscription_id text not null, charge_id text primary key);
