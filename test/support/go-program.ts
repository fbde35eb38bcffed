/**
 * Builds Go programs.
 */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { requireServer } from '../../tools/test/servers.ts'

/** Builds the module in `folder` into the file `output`. The first build downloads its dependencies. */
export async function buildGoProgram(folder: string, output: string): Promise<void> {
  // Without cgo, no C compiler is needed.
  const env = { ...process.env, CGO_ENABLED: '0', GOGC: '400' }
  // CI also compiles the standard library, which is faster without optimizations, debug data and frequent collections.
  const flags = ['-buildvcs=false', '-gcflags=all=-N -l -dwarf=false', '-ldflags=-s -w']
  await promisify(execFile)(requireServer('go'), ['build', ...flags, '-o', output], {
    cwd: folder,
    env,
  })
}
