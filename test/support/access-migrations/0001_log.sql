create table log (entry text);
