/**
 * Runs the `holdfast` CLI in a child process, without blocking the test process.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'

/** The exit code and output of a command. */
export interface CliResult {
  readonly code: number | string | null | undefined
  readonly out: string
  readonly errors: string
}

/** Runs `holdfast` from source. Fails the test if the output contains a stack trace. */
export async function runCli(
  args: readonly string[],
  environment: Readonly<Record<string, string>> = {},
): Promise<CliResult> {
  const result = await new Promise<CliResult>((resolve) => {
    execFile(
      process.execPath,
      ['--conditions=holdfast-src', 'packages/holdfast/src/cli/main.ts', ...args],
      { encoding: 'utf8', env: { ...process.env, NO_COLOR: '1', ...environment } },
      (error, out, errors) => resolve({ code: error === null ? 0 : error.code, out, errors }),
    )
  })
  assert.doesNotMatch(
    result.out + result.errors,
    /^\s+at .*:\d+:\d+\)?$/m,
    'no stack trace is shown',
  )
  return result
}
