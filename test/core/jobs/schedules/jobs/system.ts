/**
 * A system with one schedule, for the tests of the scheduler and its commands.
 */
import { schedule } from 'holdfast'
import { contract, service, sql, system, type System } from 'holdfast/services'

/** The database, whose table `run` has a row for each committed run. */
export const db = sql({ migrations: new URL('./migrations/', import.meta.url) })

/** Records a run, given its slot and the name of the release. */
export const INSERT_RUN = 'insert into run (slot, release) values ($1, $2)'

/** A service with a yearly schedule. */
export const yearly: System = system('yearly', {
  services: [
    service(contract('jobs', {}), db, {
      handlers: {},
      schedules: [
        schedule({ name: 'tick', cron: '@yearly', timeZone: 'Europe/Berlin', run: () => {} }),
      ],
    }),
  ],
})
