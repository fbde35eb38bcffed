/**
 * The migrations of version 0.2, which wrote no manifest (`schema-manifest.ts`). This list never changes.
 */
import type { MigrationRecord } from './migration-history.ts'

/** `creates` has the names of a migration's objects, separated by white space. */
export const MIGRATIONS_OF_0_2: readonly (MigrationRecord & Record<'scope' | 'creates', string>)[] =
  [
    {
      scope: 'hf',
      number: 1,
      name: 'core',
      checksum: 'e3ebc77909cbf475523139fb1eb914c4d3efe38e40b9cbf6e98614a1567c67a0',
      creates: `accept_token() accepted_token accepted_token_fence active_subscription add_waiting_event_turns() audit
      audit_expiry audit_subject cancelable_event cancelable_event_bucket cancelable_event_due
      cancelable_event_lookup current_epoch() database_identity() enter_bucket() fence() idempotency_scope
      inbox inbox_id() inbox_kind() inbox_not_done is_bucket_owned() is_moving() is_ownership_checked()
      is_shard() lease lease_fence migration migration_progress next_seq() outbox outbox_bucket
      outbox_cancelable outbox_due publish_subscriptions() quota restore seq shard_bucket shard_bucket_fence
      shard_origin() subscription subscription.publish try_hold_bucket() waiting_event
      waiting_event.work_copied waiting_event.work_inserted waiting_event.work_updated
      waiting_event_account_order waiting_event_account_turn waiting_event_breaker waiting_event_breaker_expiry
      waiting_event_bucket waiting_event_expiry waiting_event_key_held waiting_event_key_order
      waiting_event_key_turn waiting_event_order waiting_event_rate waiting_event_ready waiting_event_start
      waiting_event_start_expiry waiting_event_start_scope waiting_event_stuck waiting_event_suspect
      waiting_event_timer`,
    },
    {
      scope: 'hf',
      number: 2,
      name: 'overrides',
      checksum: '812440336966865c861d706a21b8e4e9488841e956772072f07446a15c4a1301',
      creates: `override`,
    },
    {
      scope: 'hf:jobs',
      number: 1,
      name: 'jobs',
      checksum: '3c415da96be3700694218c81b387db935f107e5865604102b4db8d91e81986fe',
      creates: `add_job_turns() assert_job_held() delete_run() end_child_job() is_job_needed() job job.job_ended
      job.work_copied job.work_inserted job.work_updated job_account_order job_account_turn job_breaker
      job_breaker_expiry job_child job_expiry job_history job_key_held job_key_order job_key_turn job_rate
      job_ready job_run job_schedule job_schedule_due job_start job_start_expiry job_start_scope job_stuck
      job_suspect job_timer job_unique`,
    },
    {
      scope: 'hf:workflows',
      number: 1,
      name: 'workflows',
      checksum: 'ea8a0cd5c77e2f05d81cfb8b7d755ba022d1fb39e8bf075b85548066fa4ce4b9',
      creates: `workflow_event workflow_output workflow_release workflow_step`,
    },
    {
      scope: 'hf:streams',
      number: 1,
      name: 'streams',
      checksum: '2a7a93c6e7a3a0ac2d716896e77017e707de96ec6b15688f666203f0f2b91b12',
      creates: `read_stream() stream stream_event stream_event_seq stream_event_xid stream_snapshot`,
    },
    {
      scope: 'hf:projections',
      number: 1,
      name: 'projections',
      checksum: '9411e08ed14970a738f53634423d1d86e13fa3cef5cd07c5a4d8fc03962f492d',
      creates: `assert_projection() enter_bucket_to_project() projection projection_backlog() projection_generation
      projection_page() projection_parked projection_parked_due projection_parked_oldest
      projection_parked_tenant projection_position`,
    },
    {
      scope: 'hf:leaders',
      number: 1,
      name: 'leaders',
      checksum: 'fc96455425b4e0072ec2b6ab575b843c5a680779df1afc69ed07ca2d1597081a',
      creates: `leader token_epoch`,
    },
    {
      scope: 'hf:reconciliation',
      number: 1,
      name: 'reconciliation',
      checksum: '91f61fa708fcdc7250b01974bc3b20a31196e465e8ab4aaa6d48dfc33aca5307',
      creates: `difference reconciliation`,
    },
    {
      scope: 'hf:followers',
      number: 1,
      name: 'followers',
      checksum: '9f10f95f0c41fb6a376b3714d4692f11974b43d8f986b964d5511947fd4d771d',
      creates: `follower follower_position`,
    },
    {
      scope: 'hf:push',
      number: 1,
      name: 'push',
      checksum: '6f4e275d5b25d561e23f1c8cd3f9fc59f0c1bf98edb078ce955a682b23f8803a',
      creates: `push_events() pushed_event pushed_event_age`,
    },
    {
      scope: 'hf:replicas',
      number: 1,
      name: 'replicas',
      checksum: 'c321081d38163eda6c396453a6b1515eaac8bb94995ac2421d56c4c464475351',
      creates: `heartbeat`,
    },
    {
      scope: 'hf:kafka',
      number: 1,
      name: 'kafka',
      checksum: 'aca19f9fe8b6bd4206e043a9c0816cc452c38cfaa36c625d22404b49393abf1c',
      creates: `kafka_position kafka_topic`,
    },
    {
      scope: 'hf:sharding',
      number: 1,
      name: 'sharding',
      checksum: 'da0072d435805d40a37976a4e4e74b27eb488e927db7a9908d6770e0a186a6e5',
      creates: `move move_cancelable_event move_key_binding move_marker move_outbox move_part move_waiting_event shard
      shard_identity shard_isolation shard_load shard_route`,
    },
  ]
