/**
 * A projection of how much has left and entered each account.
 */
import { projection } from 'holdfast/event-sourcing'
import { account } from './account.ts'

export const turnover = projection('turnover', {
  streams: [account],
  tables: ['turnover_v1'],
  // An account's row needs no other, so one that fails need not hold up the rest.
  onError: 'park-stream',
  apply: async ({ tx, events }) => {
    const amounts = (type: string) =>
      events.map((each) => (each.type === type ? each.data.cents : 0))
    await tx.query(
      `insert into turnover_v1 as total
       select account, sum(debit), sum(credit)
       from unnest($1::text[], $2::int[], $3::int[]) as entry (account, debit, credit) group by account
       on conflict (account) do update
         set debited = total.debited + excluded.debited, credited = total.credited + excluded.credited`,
      [events.map(({ streamId }) => streamId), amounts('debited'), amounts('credited')],
    )
  },
})
