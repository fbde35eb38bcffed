/**
 * Starts `holdfast dev` as the supervisor, as its child, or with `--no-watch` as a single process.
 */
import { nodeTimers } from 'holdfast/internal'
import type { DevOptions } from './dev.ts'
import { openInBrowser, shouldOpenConsole } from './open-console.ts'
import { connectToSupervisor, SUPERVISED_VARIABLE } from './supervised.ts'
import { supervise } from './supervisor.ts'
import { readTarget } from './target.ts'

interface RunOptions extends DevOptions {
  readonly watch: boolean
  readonly open: boolean
}

/** Runs the command until SIGINT or SIGTERM. */
export async function runDev(
  path: string,
  args: readonly string[],
  options: RunOptions,
): Promise<void> {
  const target = readTarget(path, args, options.appUrl)
  const consolePort = process.env[SUPERVISED_VARIABLE]
  if (consolePort !== undefined) {
    delete process.env[SUPERVISED_VARIABLE]
    const { dev } = await import('./dev.ts')
    // The console keeps its port, so that an open page continues to work.
    const kept = consolePort === '' ? {} : { consolePort }
    return dev(target, { ...kept, ...options }, connectToSupervisor(target.folder)).finally(
      exitSoon,
    )
  }
  const onReady = (url: string | undefined): void => {
    if (url !== undefined && shouldOpenConsole(options, process.env, process.stdout.isTTY))
      void openInBrowser(url)
  }
  if (!options.watch) {
    const { dev } = await import('./dev.ts')
    // An application has its own server. A system exits by itself, unless it leaks something.
    return dev(target, options, { onReady }).finally(target.application && exitSoon)
  }
  process.exitCode = await supervise({ asJson: options.json === true, onFirstReady: onReady })
}

/**
 * A timer or connection of the user's must not keep a stopped or failed system alive. The delay
 * lets the command line report an error first.
 */
function exitSoon(): void {
  nodeTimers.after(0, () => process.exit())
}
