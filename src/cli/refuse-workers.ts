/**
 * Keeps a command from running the application's work. A command loads the file that it is given, often with unreleased
 * code and production's `DATABASE_URL`, and that file may call `startWorker` or `serve`.
 */
import { HoldfastError } from '../core/base/errors/error.ts'
import { interceptWorker } from '../core/worker/start-worker.ts'
import { interceptServe } from '../serve/serve.ts'
import { reportFailure } from './output.ts'

/** These commands exist to run the application. */
const RUNNING_COMMANDS = new Set(['dev', 'sim'])

/** Ends the process at such a call. The file may not await it, so an error would not reach the command. */
export function refuseWorkers(args: readonly string[]): void {
  if (RUNNING_COMMANDS.has(args[0] ?? '')) return
  const refuse = (name: string): never => {
    const error = new HoldfastError('HF_USAGE', {
      detail: `the file that this command has loaded calls \`${name}\`, which would run real work`,
      fix: 'Export your declarations from a file that starts nothing, and pass that file.',
    })
    reportFailure(error, args.includes('--json'))
    process.exit()
  }
  interceptWorker(() => refuse('startWorker'))
  interceptServe(() => refuse('serve'))
}
