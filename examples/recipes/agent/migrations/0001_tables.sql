create table messages (task_id text, turn int, text text not null, primary key (task_id, turn));
