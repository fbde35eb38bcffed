create table export_parts (
  user_id uuid not null,
  export_id uuid not null,
  position integer not null,
  csv text not null,
  primary key (user_id, export_id, position)
);
