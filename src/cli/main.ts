/**
 * The entry point of the `holdfast` command.
 *
 * Exit codes: 0 for success, 1 for a finding (such as a violation or a remaining dead letter), 2
 * for incorrect usage, 3 for a problem in the environment (such as an unreachable database or a
 * port in use), and 130 for an interrupted fuzzing run.
 *
 * `--json` prints one object, or one object per line for long-running commands. A user error never
 * prints a stack trace.
 */
import { print } from './output.ts'
import { runProgram } from './program.ts'
import { refuseWorkers } from './refuse-workers.ts'

// A write error on stdout ends the output but not the command. A closed pipe (`holdfast dev |
// head`) is harmless. Other errors, such as a full disk, leave a truncated file and must be
// reported. They are reported only once, because every later write fails too.
process.stdout.once('error', reportOutputError).on('error', () => undefined)
process.stderr.on('error', () => undefined)

refuseWorkers(process.argv.slice(2))
void runProgram(process.argv.slice(2))

function reportOutputError({ code, message }: NodeJS.ErrnoException): void {
  if (code === 'EPIPE') return
  process.exitCode = 3
  print(`the output is incomplete: ${message}`, process.stderr)
}
