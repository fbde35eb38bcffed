create table messages (
  id       text    primary key,
  author   text    not null,
  body     text    not null,
  -- The parent message. There is no foreign key, because the parent may not have arrived yet.
  reply_to text,
  hlc      bigint  not null,
  -- False until the parent has arrived and is shown.
  shown    boolean not null
);

create index messages_shown on messages (hlc, id) where shown;
create index messages_waiting on messages (reply_to) where not shown;
