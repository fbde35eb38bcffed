/**
 * The tables that hold a service's progress in its Kafka topics.
 */
import type { Migration } from '../../core/db/migrations/migration.ts'

const INITIAL = `
create table hf.kafka_topic (
  edge                text not null,
  topic               text not null,
  event               text,
  partitions          int not null,
  accepted_partitions int not null,
  primary key (edge, topic)
);
comment on table  hf.kafka_topic                     is 'Kafka topics that the service consumes, or publishes on for other programs';
comment on column hf.kafka_topic.event               is 'Name under which another program''s topic is consumed, such as billing.invoiced';
comment on column hf.kafka_topic.partitions          is 'Number of partitions that Kafka last reported';
comment on column hf.kafka_topic.accepted_partitions is 'Number of partitions on which the order of keys relies. Only an operator changes it';

create table hf.kafka_position (
  edge             text not null,
  topic            text not null,
  partition        int not null,
  topic_id         text not null,
  next_offset      bigint not null,
  leader_epoch     int not null default -1,
  end_offset       bigint not null default 0,
  problem          text,
  is_lost          boolean not null default false,
  may_skip_to      bigint not null default -1,
  is_loss_accepted boolean not null default false,
  primary key (edge, topic, partition)
) with (fillfactor = 50);
comment on table  hf.kafka_position                  is 'Progress in each partition that the service consumes';
comment on column hf.kafka_position.topic_id         is 'Kafka''s ID of the topic, which changes if the topic is created again';
comment on column hf.kafka_position.next_offset      is 'Every message before this offset has been committed or is waiting';
comment on column hf.kafka_position.leader_epoch     is 'Epoch of the last consumed message, by which Kafka detects a truncated log';
comment on column hf.kafka_position.end_offset       is 'End of the partition when it was last measured';
comment on column hf.kafka_position.problem          is 'Why the partition is stopped, if it is';
comment on column hf.kafka_position.is_lost          is 'True if the problem is that messages are missing';
comment on column hf.kafka_position.may_skip_to      is 'Until the first move: the end of the partition when the subscription began. Retention may delete what precedes it';
comment on column hf.kafka_position.is_loss_accepted is 'True if an operator has allowed the consumer to continue after missing messages';
`

const CONFIRMED_POSITIONS = `
alter table hf.kafka_position add column confirmed_at timestamptz, add column confirmed_offset bigint;
comment on column hf.kafka_position.confirmed_at     is 'No message from confirmed_offset on was handled before this time';
comment on column hf.kafka_position.confirmed_offset is 'Differs from next_offset if a version without confirmed_at has moved the position';
`

/** See `TableSet.migrations` for the rules. */
export const KAFKA_MIGRATIONS: readonly Migration[] = [
  { number: 1, name: 'kafka', sql: INITIAL },
  { number: 2, name: 'confirmed_positions', sql: CONFIRMED_POSITIONS },
]
