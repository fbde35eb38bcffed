/**
 * Declares the `holdfast shards` commands. `run.ts` implements them and is loaded on demand.
 */
import { type Command, InvalidArgumentError, Option } from 'commander'
import { parseDurationArgument } from '../../../core/base/time/arguments.ts'
import { durationMs, type DurationText } from '../../../core/base/time/duration.ts'
import { BY_OPTION, FOLDER_ARGUMENT, JSON_OPTION, REASON_OPTION } from '../../../cli/arguments.ts'

const DRY_RUN_OPTION = ['--dry-run', 'only check and print what would be done'] as const
const ID_ARGUMENT = ['<id>', 'the ID of a move, as shown by `shards status`'] as const

const run = () => import('./run.ts')

/** Adds the subcommands of `holdfast shards`. */
export function addShardCommands(parent: Command): void {
  withLoadOptions(addCommand(parent, 'status'))
    .description(
      'print load by shard, hot keys and moves; exit with 1 if a shard or a move has failed',
    )
    .action(async (folder, options) => (await run()).runStatus(folder, options))
  withMoveOptions(addCommand(parent, 'rebalance'))
    .description('move buckets so that the shards have a similar load')
    .option(
      '--drain <shard>',
      'move all buckets off this shard, so that it can be retired; can be repeated',
      (shard: string, earlier?: readonly string[]) => [...(earlier ?? []), shard],
    )
    .action(async (folder, options) => (await run()).runRebalance(folder, options))
  withMoveOptions(addCommand(parent, 'move', ['<buckets>', 'such as 17 or 0-7,12']))
    .description('move buckets to a shard')
    .requiredOption('--to <shard>', 'the target shard')
    .action(async (buckets, folder, options) => (await run()).runMove(buckets, folder, options))
  withMoveOptions(addCommand(parent, 'isolate', ['<key>', 'a shard key, such as a tenant ID']))
    .description("give a key's bucket a shard of its own, which later plans leave alone")
    .option('--to <shard>', 'the shard to reserve (default: the one that takes the fewest moves)')
    .addOption(new Option('--release', 'end the reservation; this moves nothing').conflicts('to'))
    .action(async (key, folder, options) => (await run()).runIsolate(key, folder, options))
  withConnectOptions(parent.command('revert'))
    .argument('<ids...>', 'the IDs of moves, optionally followed by the folder of system.ts')
    .description('cancel unfinished moves, or move the buckets of completed ones back')
    .option(...DRY_RUN_OPTION)
    .option(...REASON_OPTION)
    .option(...BY_OPTION)
    .action(async (words, options) => (await run()).runRevert(words, options))
  addCommand(parent, 'resume', ID_ARGUMENT)
    .description('continue an interrupted move, or repeat the clean-up of a finished one')
    .option(...REASON_OPTION)
    .option(...BY_OPTION)
    .action(async (id, folder, options) => (await run()).runResume(id, folder, options))
}

function addCommand(parent: Command, name: string, argument?: readonly [string, string]): Command {
  const command = parent.command(name)
  if (argument !== undefined) command.argument(...argument)
  return withConnectOptions(command.argument(...FOLDER_ARGUMENT))
}

function withConnectOptions(command: Command): Command {
  return command
    .option('--service <name>', 'the service (default: the only sharded one)')
    .option('--instance <url>', "use an instance's admin port instead of the databases")
    .option(...JSON_OPTION)
}

function withLoadOptions(command: Command): Command {
  return command
    .option(
      '--window <duration>',
      'use the load of this period (default: 1m)',
      parseUpTo('--window', '5m'),
    )
    .addOption(
      new Option('--measure <measure>', 'what counts as load (default: operations)').choices([
        'operations',
        'time',
      ]),
    )
}

function withMoveOptions(command: Command): Command {
  return withLoadOptions(command)
    .option(...DRY_RUN_OPTION)
    .addOption(
      new Option('--method <method>', 'how rows are copied (default: logical if possible)').choices(
        ['logical', 'held'],
      ),
    )
    .option('--batch-size <count>', 'the number of buckets in each move', parseCount)
    .option(
      '--max-pause <duration>',
      'revert a move that would pause requests for longer (default: 4s)',
      parseUpTo('--max-pause', '60s'),
    )
    .option(
      '--max-catch-up <duration>',
      'revert a move whose replication needs longer to catch up (default: 10m)',
      parseUpTo('--max-catch-up', '24h'),
    )
    .option(...REASON_OPTION)
    .option(...BY_OPTION)
}

function parseUpTo(flag: string, max: DurationText): (text: string) => number {
  return (text) => {
    const ms = Math.ceil(parseDurationArgument(flag, text))
    if (ms <= durationMs(max)) return ms
    throw new InvalidArgumentError(`Pass a duration of at most ${max}.`)
  }
}

function parseCount(text: string): number {
  if (/^[1-9]\d{0,4}$/.test(text)) return Number(text)
  throw new InvalidArgumentError('Pass an integer from 1 to 99999.')
}
