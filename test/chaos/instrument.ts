/**
 * Preload script that installs the leak detector and the edge monitor in a child process.
 *
 * Worker threads inherit the preload, but they serve no requests and are not instrumented.
 */
import { isMainThread } from 'node:worker_threads'

if (isMainThread) {
  await import('./leak-detector.ts')
  await import('./edge-monitor.ts')
}
