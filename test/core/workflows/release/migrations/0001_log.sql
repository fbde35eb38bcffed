create table log (n serial, line text);
