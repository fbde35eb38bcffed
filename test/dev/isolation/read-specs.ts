/** Reads schedules from PostgreSQL's isolation specs, and from Hermitage's page about PostgreSQL. */
import type { Schedule, Step } from './schedule.ts'

/** The most permutations of one spec. More are sampled evenly. */
const PERMUTATIONS_MAX = 24

/** Matches a comment, a block of SQL, the markers of a step, or a name. */
const TOKEN = /#.*|\{[^}]*\}|\([^)]*\)|"[^"]*"|[^\s{("#]+/g

const KEYWORDS = new Set(['setup', 'teardown', 'session', 'step', 'permutation'])

interface Session {
  readonly name: string
  readonly setup: Step[]
  readonly steps: Step[]
  readonly teardown: Step[]
}

/** Returns the permutations of a `.spec` file. If it lists none, its steps can interleave in any way. */
export function readSpec(text: string): readonly Schedule[] {
  const tokens = (text.match(TOKEN) ?? []).filter((each) => !/^[#(]/.test(each))
  const take = (): string => (tokens.shift() ?? '').replace(/^[{"](.*)[}"]$/s, '$1')
  const [setup, teardown]: [string[], string[]] = [[], []]
  const sessions: Session[] = []
  const named = new Map<string, Step>()
  const listed: Step[][] = []
  while (tokens.length > 0) {
    const keyword = take()
    const current = sessions.at(-1)
    if (keyword === 'session') sessions.push({ name: take(), setup: [], steps: [], teardown: [] })
    else if (keyword === 'permutation') {
      const names = tokens.splice(
        0,
        [...tokens, 'step'].findIndex((each) => KEYWORDS.has(each)),
      )
      listed.push(names.flatMap((name) => named.get(name.replaceAll('"', '')) ?? []))
    } else if (current === undefined) (keyword === 'setup' ? setup : teardown).push(take())
    else if (keyword === 'step') {
      const [name, step] = [take(), { session: current.name, sql: take() }]
      named.set(name, step)
      current.steps.push(step)
    } else
      current[keyword === 'setup' ? 'setup' : 'teardown'].push({
        session: current.name,
        sql: take(),
      })
  }
  const all = listed.length > 0 ? listed : interleave(sessions.map(({ steps }) => steps))
  const count = Math.min(all.length, PERMUTATIONS_MAX)
  return Array.from({ length: count }, (_, index) => ({
    setup,
    steps: [
      ...sessions.flatMap((each) => each.setup),
      ...(all[Math.floor((index * all.length) / count)] ?? []),
      ...sessions.flatMap((each) => each.teardown),
    ],
    teardown: teardown[0],
  }))
}

function interleave(lists: readonly (readonly Step[])[]): readonly (readonly Step[])[] {
  const all = lists.flatMap(([first, ...rest], index) =>
    first === undefined
      ? []
      : interleave(lists.with(index, rest)).map((steps) => [first, ...steps]),
  )
  return all.length === 0 ? [[]] : all
}

/** Returns the test cases of Hermitage's `postgres.md`, whose first block is the setup. */
export function readHermitage(text: string): readonly Schedule[] {
  const [setup = '', ...blocks] = Array.from(
    text.matchAll(/```sql\n(.*?)```/gs),
    ([, sql = '']) => sql,
  )
  return blocks
    .map(toSteps)
    .filter(({ length }) => length > 0)
    .map((steps) => ({ setup: [setup], steps, teardown: 'drop table test' }))
}

function toSteps(block: string): readonly Step[] {
  return Array.from(
    block.matchAll(/^(.*?) *-- *(T\d|either)/gim),
    ([, sql = '', session = '']) => ({ session: session.toLowerCase(), sql }),
  )
}
