/**
 * Says what the undisturbed runs of the flows have not reached, so that a sweep never reports more than it has checked.
 */
import type { System } from 'holdfast/internal'
import { namesLog } from '../../checks/data/names.ts'
import { ROWS_MAX } from '../../checks/data/snapshot.ts'
import { formatStatus } from './reply.ts'
import type { RunOptions } from '../options.ts'
import type { Played } from './play.ts'

/** What one flow has reached. It is plain JSON. */
export interface Reach {
  /** For everything that some flow should reach, the message that says that none has. */
  readonly expected: Readonly<Record<string, string>>
  readonly reached: readonly string[]
  /** What no flow could have checked. */
  readonly notes: readonly string[]
}

/** Describes the undisturbed runs of a flow. */
export function describeReach(options: RunOptions, runs: readonly Played[]): Reach {
  const { services = [], external = [] } = runs[0]?.system ?? {}
  const declared = services.flatMap(({ name, contract, jobs, workflows }) => [
    ...Object.values(contract['~contract'].operations).flatMap((each) =>
      each.kind === 'command' && each.compensates === undefined ? `${name}.${each.name}` : [],
    ),
    ...jobs.flatMap((each) => (each.workflow ? [] : `job ${each.name}`)),
    ...workflows.map((each) => `workflow ${each.name}`),
  ])
  const vendors = listVendors({ external }, options)
  const all = <Item>(list: (played: Played) => Iterable<Item>): readonly Item[] =>
    runs.flatMap((played) => [...list(played)])
  const expected = [
    ...declared.map((name) => [name, `${name} has never succeeded`]),
    ...all(({ sent }) => sent).map(({ request: { name }, replies }) => [
      name,
      `${name} has never succeeded (${replies.map(formatStatus).join()})`,
    ]),
    ...vendors.map((name) => [name, `no call to ${name} was observed`]),
    ...all(({ bypassed }) => bypassed).map((name) => [
      name,
      `${name} was not sent with the flow's own fetch`,
    ]),
    ...all(({ oversized }) => oversized).map((name) => [
      name,
      `${name} has more than ${ROWS_MAX} rows`,
    ]),
  ]
  const tables = all(({ commits }) => commits).flatMap(({ changes }) =>
    changes.map(({ table }) => table),
  )
  return {
    expected: Object.fromEntries(expected),
    reached: [
      ...new Set([
        ...all(({ succeeded }) => succeeded),
        ...all(({ vendorCalls }) => vendorCalls.map(({ vendor }) => vendor)),
        ...(options.allow?.noResult ?? []),
        ...(options.allow?.data ?? []),
      ]),
    ],
    notes: [...new Set(tables.filter(namesLog))].map(
      (table) => `${table} is named like a log, and is not compared`,
    ),
  }
}

/** Lists the vendors that a scenario expects to be called. */
function listVendors(
  { external }: Pick<System, 'external'>,
  options: RunOptions,
): readonly string[] {
  return [
    ...Object.keys(options.vendors ?? {}),
    ...external.map(({ name }) => name).filter((name) => options.stubs?.[name] !== undefined),
    ...(options.replacements ?? []).map((each) => each['~replacement'].name),
  ]
}

/** Lists what none of the flows has reached. */
export function listUnreached(reaches: readonly Reach[]): readonly string[] {
  const reached = new Set(reaches.flatMap((each) => each.reached))
  const expected = new Map(reaches.flatMap((each) => Object.entries(each.expected)))
  return [...expected].flatMap(([name, message]) => (reached.has(name) ? [] : message))
}
