create table actions (task_id text, turn int, action text not null, primary key (task_id, turn));
