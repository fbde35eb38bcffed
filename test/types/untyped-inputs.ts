/**
 * What the compiler infers for jobs and workflows without schemas. `npm run check` is the test.
 */
import { job, type JobWriter, type Schema, type Stored, unchecked, workflow } from 'holdfast'

type Same<A, B> = [A, B, keyof A] extends [B, A, keyof B] ? true : false

type Json = string | null | Json[] | { [key: string]: Json }
type ReadonlyJson = string | readonly ReadonlyJson[] | { readonly [key: string]: ReadonlyJson }

interface User {
  id: bigint
  seen: [Date, URL]
  due: [Temporal.PlainDate, Temporal.Duration, Temporal.ZonedDateTime[]]
  balance: { plus(other: number): unknown; toJSON(): string }
  settings: Json
  defaults: ReadonlyJson
  manager?: User
  save(): Promise<void>
}

interface StoredUser {
  id: bigint
  seen: [Date, string]
  due: [Temporal.PlainDate, Temporal.Duration, Temporal.ZonedDateTime[]]
  balance: string
  settings: Json
  defaults: ReadonlyJson
  manager?: StoredUser
}

export const isStored: Same<Stored<User>, StoredUser> = true

interface GeneratedRow {
  id: string
  // @ts-expect-error -- `skipLibCheck` hides such a missing type in the generated declarations of an ORM.
  settings: MissingType
}

export const keepsUnresolvedField = (row: Stored<GeneratedRow>): GeneratedRow => row

const byArgument = job<User>({
  name: 'a',
  key: ({ balance }) => balance,
  run: ({ input, complete }) =>
    complete(() => void (true satisfies Same<typeof input, StoredUser>)),
})
const byAnnotation = job({ name: 'b', run: ({ input }: { input: { at: Date } }) => void input })
const withResult = job({
  name: 'c',
  input: unchecked<User>(),
  result: unchecked<URL>(),
  run: ({ input }) => new URL(input.balance),
})
const withoutInput = job({ name: 'd', run() {} })

const annotated = workflow({
  name: 'e',
  id: (order: { id: string; at: Date }) => order.id,
  events: { assigned: unchecked<User>() },
  async run(w, order) {
    const event = await w.wait('user', 'assigned', { timeout: order.at })
    return event?.payload.balance
  },
})

export const parent = workflow({
  name: 'f',
  input: unchecked<User>(),
  id: ({ balance }) => balance,
  async run(w, user) {
    // @ts-expect-error methods do not arrive
    await user.save()
    const balance = await w.child('child', annotated, { id: 'a', at: user.seen[0] })
    return true satisfies Same<typeof balance, string | undefined>
  },
})

export const declareJob = <T>(input: Schema<T>, handle: (input: T) => void) =>
  job({ name: 'generic', input, run: (context) => handle(context.input) })

export const declareUntyped = <T>(handle: (input: Stored<T>) => void) =>
  job<T>({ name: 'generic', run: (context) => handle(context.input) })

export async function enqueue(jobs: JobWriter, user: User): Promise<string | undefined> {
  await jobs.enqueue(byArgument, user, { delay: 500 })
  await jobs.enqueue(byAnnotation, { at: user.seen[0] })
  await jobs.enqueue(withoutInput)
  await jobs.schedule(withoutInput, 'a', { cron: '@daily' })
  // @ts-expect-error the input is required
  await jobs.enqueue(byArgument)
  // @ts-expect-error the input is required
  await jobs.schedule(byArgument, 'a', { cron: '@daily' })
  // @ts-expect-error the input has the annotated type
  await jobs.enqueue(byAnnotation, { at: 1 })
  return (await jobs.get(withResult, 'a'))?.result
}
