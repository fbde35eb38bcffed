/**
 * The `holdfast shards` commands. With `--json`, a command that moves buckets prints one object per
 * line: its plan, each change of a move, and the result.
 */
import { applyPlan, followMove } from '../rebalancing/apply-plan.ts'
import type {
  CheckedPlan,
  LoadQuery,
  MoveOptions,
  PlanRequest,
  ShardOperations,
} from '../rebalancing/operations.ts'
import { formatBuckets } from '../routing/bucket-ranges.ts'
import { isUnfinished } from '../rebalancing/operator.ts'
import type { Move } from '../moves/move.ts'
import { plural } from '../../../cli/format.ts'
import { authorOf, type AuthorOptions } from '../../../cli/operations/author.ts'
import { print, printJson } from '../../../cli/output.ts'
import { type ConnectOptions, withShards } from './connect.ts'
import { formatMove, printPlan, printStatus } from './format.ts'
import { formatRevertCommand, parseRevertArguments } from './revert-arguments.ts'

/** The options of all commands. Durations are in ms. */
interface Options extends ConnectOptions, AuthorOptions {
  readonly json?: boolean
  readonly window?: number
  readonly measure?: LoadQuery['measure']
  readonly dryRun?: boolean
  readonly method?: MoveOptions['method']
  readonly batchSize?: number
  readonly maxPause?: number
  readonly maxCatchUp?: number
}

/** Prints a service's status. Exits with 1 if a shard is not up or a move is interrupted. */
export async function runStatus(folder: string, options: Options): Promise<void> {
  const status = await withShards(folder, options, async (shards) =>
    shards.status(queryOf(options)),
  )
  if (status.moves.some((move) => isUnfinished(move) && !move.hasMover)) process.exitCode = 1
  if (status.shards.some(({ health }) => health !== 'up')) process.exitCode = 1
  if (options.json) printJson(status)
  else printStatus(status)
}

/** Balances the shards. */
export async function runRebalance(
  folder: string,
  options: Options & { readonly drain?: readonly string[] },
): Promise<void> {
  await planAndApply(folder, { kind: 'rebalance', drain: options.drain ?? [] }, options)
}

/** Moves the given buckets. */
export async function runMove(
  buckets: string,
  folder: string,
  options: Options & { readonly to: string },
): Promise<void> {
  await planAndApply(folder, { kind: 'move', buckets, to: options.to }, options)
}

/** Gives a key's bucket a shard of its own, or ends that reservation. */
export async function runIsolate(
  key: string,
  folder: string,
  options: Options & { readonly to?: string; readonly release?: boolean },
): Promise<void> {
  if (!options.release)
    return planAndApply(folder, { kind: 'isolate', key, to: options.to }, options)
  if (options.dryRun) {
    return options.json ? printJson({ released: false }) : print('Nothing would be moved.')
  }
  const { bucket } = await withShards(folder, options, async (shards) =>
    shards.reserve({ key, ...authorOf(options) }),
  )
  if (options.json) return printJson({ released: true, bucket })
  print(`Bucket ${bucket} is no longer isolated. To use its shard, run: holdfast shards rebalance`)
}

/**
 * Undoes moves, the latest first, because it may have taken buckets from an earlier one. Stops and
 * exits with 1 if one is not undone.
 */
export async function runRevert(words: readonly string[], options: Options): Promise<void> {
  const { ids, folder } = parseRevertArguments(words)
  await withShards(folder, options, async (shards) => {
    // An instance accepts only a few admin requests at a time.
    const moves: Move[] = []
    for (const id of ids) moves.push(await shards.watch({ id }))
    using interruption = stopOnInterrupt()
    let isComplete = true
    for (const move of moves.toSorted((a, b) => b.startedAt.localeCompare(a.startedAt))) {
      isComplete &&= !interruption.signal.aborted && (await revertMove(shards, move, options))
    }
    if (!options.dryRun) reportResult(isComplete, options)
  })
}

/** Continues a move. Exits with 1 if it does not end as intended. */
export async function runResume(id: string, folder: string, options: Options): Promise<void> {
  await withShards(folder, options, async (shards) => {
    const move = await shards.resume({ id, ...authorOf(options) })
    using _ = stopOnInterrupt()
    const { status } = await followMove(shards, move, createReporter(options))
    const isRevert = move.status === 'reverting' || move.status === 'reverted'
    reportResult(status === (isRevert ? 'reverted' : 'completed'), options)
  })
}

/** Exits with 1 if a check fails or a move does not complete. */
async function planAndApply(folder: string, request: PlanRequest, options: Options): Promise<void> {
  const { method, maxPause: maxPauseMs, maxCatchUp: maxCatchUpMs, batchSize, json } = options
  const moveOptions = { method, maxPauseMs, maxCatchUpMs }
  await withShards(folder, options, async (shards) => {
    const plan = await shards.plan({ ...request, ...queryOf(options), ...moveOptions })
    if (!showPlan(plan, options) || options.dryRun) return
    const author = authorOf(options)
    if (request.kind === 'isolate' && plan.isolates !== null)
      await shards.reserve({ key: request.key, shard: plan.isolates.shard, ...author })
    const total = countBuckets(plan.moves)
    const report = createReporter(options)
    using interruption = stopOnInterrupt()
    if (!json && total > 0) print('')
    const { isComplete, moves } = await applyPlan(
      shards,
      plan,
      { ...moveOptions, ...author },
      {
        batchSize,
        signal: interruption.signal,
        onProgress: (move, moved) =>
          report(move, `[${moved + countBuckets([move].filter(isCompleted))}/${total}] `),
      },
    )
    const bucketsMoved = countBuckets(moves.filter(isCompleted))
    if (!isComplete) process.exitCode = 1
    if (json) return printJson({ isComplete, bucketsMoved })
    const rest = isComplete ? '' : ` of ${total}. To move the rest, repeat this command`
    if (total > 0) print(`\nMoved ${plural(bucketsMoved, 'bucket')}${rest}.`)
    const ids = moves.filter(({ status }) => status !== 'reverted').map(({ id }) => id)
    if (ids.length > 0) print(`To undo this, run: ${formatRevertCommand(ids, folder, options)}`)
  })
}

/** Returns false, and sets the exit code, if a check has failed. */
function showPlan(plan: CheckedPlan, { json }: Options): boolean {
  if (json) printJson({ plan })
  else printPlan(plan)
  const canStart = plan.moves.every(({ problems }) => problems.length === 0)
  if (!canStart) process.exitCode = 1
  return canStart
}

/** Returns false if the move could not be undone. */
async function revertMove(shards: ShardOperations, move: Move, options: Options): Promise<boolean> {
  const { id } = move
  if (await isReverted(shards, move)) {
    if (options.json) printJson({ move, isAlreadyReverted: true })
    else print(`The move ${id} is already reverted.`)
    return true
  }
  if (options.dryRun) {
    await previewRevert(shards, move, options)
    return true
  }
  const started = await shards.revert({ id, ...authorOf(options) })
  const { status } = await followMove(shards, started, createReporter(options))
  return status === (started.id === id ? 'reverted' : 'completed')
}

async function isReverted(shards: ShardOperations, move: Move): Promise<boolean> {
  if (!isCompleted(move)) return move.status === 'reverted'
  const { buckets, moves } = await shards.status({})
  const moving = new Set(moves.filter(isUnfinished).flatMap((each) => each.buckets))
  return move.buckets.every((bucket) => buckets[bucket]?.shard === move.from && !moving.has(bucket))
}

async function previewRevert(shards: ShardOperations, move: Move, options: Options): Promise<void> {
  if (isCompleted(move)) {
    const buckets = formatBuckets(move.buckets)
    return void showPlan(await shards.plan({ kind: 'move', buckets, to: move.from }), options)
  }
  if (options.json) return printJson({ move })
  print(formatMove(move))
  print(`Its buckets would end on '${move.from}'.`)
}

function reportResult(isComplete: boolean, { json }: Options): void {
  if (!isComplete) process.exitCode = 1
  if (json) printJson({ isComplete })
}

/** Returns a function that prints a move unless it is unchanged. */
function createReporter({ json }: Options): (move: Move, prefix?: string) => void {
  let previous = ''
  return (move, prefix = '') => {
    const text = json ? JSON.stringify({ move }) : prefix + formatMove(move)
    if (text !== previous) print(text)
    previous = text
  }
}

/** An abandoned move keeps its replication slot, so the first signal lets the move finish. */
function stopOnInterrupt(): Disposable & { readonly signal: AbortSignal } {
  const stop = new AbortController()
  const dispose = (): void => void process.off('SIGINT', interrupt).off('SIGTERM', interrupt)
  const interrupt = (): void => {
    dispose()
    stop.abort()
    print(
      'Stopping after the current move. If you press Ctrl-C again, check it with `holdfast shards status`.',
      process.stderr,
    )
  }
  process.on('SIGINT', interrupt).on('SIGTERM', interrupt)
  return { signal: stop.signal, [Symbol.dispose]: dispose }
}

function countBuckets(moves: readonly Pick<Move, 'buckets'>[]): number {
  return moves.reduce((count, { buckets }) => count + buckets.length, 0)
}

function isCompleted({ status }: Move): boolean {
  return status === 'completed'
}

function queryOf({ window: windowMs, measure }: Options): LoadQuery {
  return { windowMs, measure }
}
