/**
 * The operator action that lists leaders.
 */
import type { ServiceOperations } from '../../services/host/service-extension.ts'
import { list } from '../../core/operate/operation.ts'

/** The lease and progress of a leader that has been elected at least once. */
interface LeaderRow {
  readonly name: string
  /** `null` if the lease has expired. */
  readonly holder: string | null
  readonly token: string
  readonly rounds: number
}

/** The result of each operation. */
export interface LeaderResults {
  'leaders.list': readonly LeaderRow[]
}

const SELECT_LEADERS = `
  select substr(lease.name, 8) as name, case when expires_at >= clock_timestamp() then holder end as holder,
    lease.token::text as token, coalesce(round, 0)::float8 as rounds
  from hf.lease as lease left join hf.leader as leader on 'leader:' || leader.name = lease.name
  where lease.name like 'leader:%'`

/** The operations by name. */
export const LEADER_OPERATIONS: ServiceOperations<LeaderResults> = {
  'leaders.list': list(
    [],
    async ({ database }) => (await database.query<LeaderRow>(SELECT_LEADERS)).rows,
  ),
}
