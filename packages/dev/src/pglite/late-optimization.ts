/**
 * Keeps V8 from optimizing PGlite's WebAssembly until that pays.
 *
 * V8 optimizes a function in the background once it has used up a budget of executed code. With the default budget, that
 * takes a third of the CPU time of a short process, which ends before it gains from the result. An instance copies the
 * budget when it is created, so the flag is needed only until then. Other WebAssembly keeps the default.
 *
 * Rejected: turning optimization off. That would apply to the whole process, and slow down long runs.
 * Rejected: `--no-wasm-inlining`, which crashes the process if it is set while an instance exists.
 */
import { setFlagsFromString } from 'node:v8'

/** The largest that V8 accepts is 2^31 - 1. */
const BUDGET = 2_000_000_000

/** V8 rejects its cached JavaScript code for as long as any flag has another value than at the start. */
const DEFAULT_BUDGET = 13_000_000

/** Calls `open`, which starts PGlite in this or another thread. */
export async function withLateOptimization<T>(open: () => Promise<T>): Promise<T> {
  setFlagsFromString(`--wasm-tiering-budget=${BUDGET}`)
  try {
    return await open()
  } finally {
    setFlagsFromString(`--wasm-tiering-budget=${DEFAULT_BUDGET}`)
  }
}
