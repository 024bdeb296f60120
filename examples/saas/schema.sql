-- The application's tables. Dure creates its own in the schema "dure".
create table tenants (
  id uuid primary key,
  email text not null unique,
  webhook_url text not null,
  api_key uuid not null unique,
  signup_token uuid not null unique,
  is_verified boolean not null default false
);

create table documents (
  tenant_id uuid not null references tenants on delete cascade,
  id text not null,
  body text not null,
  version integer not null default 1,
  primary key (tenant_id, id)
);

-- Payments are accounting records, so they outlive their tenant.
create table payments (
  key text primary key,
  cents bigint not null,
  charge jsonb not null
);
