/**
 * Installs the patched globals, which behave according to the simulated process that calls them.
 *
 * Outside a simulated process (in the test runner or the user's test), each global behaves like the
 * real one, even while a simulation is running. The patches are installed only for the duration of
 * a simulation.
 *
 * Invariants:
 *   every-patch-is-undone: The function that `installGlobals` returns undoes every patch.
 *   no-real-clocks-or-randomness: No patched function gives a simulated process a real clock, timer or random number.
 *
 * Limitation: code that stored `Date` or `Date.now` in a variable before the simulation started
 * still has the real one. Running a seed twice reveals this, because the trace hashes differ.
 */
import { syncBuiltinESMExports } from 'node:module'
// The first import of this module opens the standard streams, which a simulated process must not do.
// oxlint-disable-next-line import/no-unassigned-import -- as above.
import 'node:process'
import { installWorkflowTraps } from '../../../traps/index.ts'
import { socketPatches } from '../sockets/patches.ts'
import { deterministicIoPatches } from './deterministic-io.ts'
import { measurementPatches } from './measurements.ts'
import { zlibPatches } from './zlib.ts'
import { removeProgramGlobals } from '../loader/global-object.ts'
import { processPatches } from './process.ts'
import { randomPatches } from './random.ts'
import { requestSignalPatch } from './request-signal.ts'
import { forbiddenApiPatches } from './forbidden-apis.ts'
import { timePatches } from './time.ts'
import { timerPatches } from './timers.ts'
import { installUnhandledErrorListeners } from './unhandled.ts'
import { applyPatch, type Patch } from './patch.ts'
import { performancePatches } from './performance.ts'
import { signaturePatches } from './signatures.ts'
import { sqliteFunctionPatches } from './sqlite.ts'
import { timestampPatches } from './timestamps.ts'
import { vmContextPatches } from './vm-contexts.ts'
import { webAssemblyPatches } from './web-assembly.ts'
import { webLockPatches } from './web-locks.ts'
import { webStoragePatches } from './web-storage.ts'

/** Returns every patch of Node.js. `node-apis.test.ts` compares them with everything that Node.js has. */
export function listPatches(): readonly Patch[] {
  return [...basePatches(), ...outerPatches()]
}

/** These wrap functions that have a patch already, so they are created after the others have been applied. */
function outerPatches(): readonly Patch[] {
  return [...signaturePatches(), ...sqliteFunctionPatches()]
}

function basePatches(): readonly Patch[] {
  return [
    ...timePatches(),
    ...performancePatches(),
    ...timestampPatches(),
    ...timerPatches(),
    ...randomPatches(),
    ...deterministicIoPatches(),
    ...zlibPatches(),
    requestSignalPatch(),
    ...measurementPatches(),
    ...vmContextPatches(),
    ...webAssemblyPatches(),
    ...webLockPatches(),
    ...webStoragePatches(),
    ...forbiddenApiPatches(),
    ...socketPatches(),
    ...processPatches(),
  ]
}

/** Patches the globals, also for any database drivers, and returns a function that restores them. */
export function installGlobals(driverPatches: readonly Patch[] = []): () => void {
  const patches = [...basePatches(), ...driverPatches]
  const restores = [
    ...patches.map(applyPatch),
    ...outerPatches().map(applyPatch),
    installWorkflowTraps(),
    installUnhandledErrorListeners(),
    removeProgramGlobals,
  ]
  syncBuiltinESMExports()
  return () => {
    for (const restore of restores.toReversed()) restore()
    syncBuiltinESMExports()
  }
}
