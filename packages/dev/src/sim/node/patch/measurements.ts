/**
 * Patches the APIs that metrics libraries use to measure the event loop and the garbage collector.
 * A simulated process has neither delays nor collections to report.
 */
import perfHooks from 'node:perf_hooks'
import { currentExecutionContext } from '../../kernel/current-process.ts'
import type { Patch } from './patch.ts'

/** Returns the patches for `node:perf_hooks`. */
export function measurementPatches(): readonly Patch[] {
  return [
    replaceInSimulation(perfHooks, 'monitorEventLoopDelay', createIdleHistogram),
    replaceInSimulation(perfHooks.PerformanceObserver.prototype, 'observe', () => undefined),
    replaceInSimulation(perfHooks.performance, 'eventLoopUtilization', () => ({
      idle: performance.now(),
      active: 0,
      utilization: 0,
    })),
  ]
}

function createIdleHistogram(): object {
  const histogram = perfHooks.createHistogram()
  const reset = histogram.reset.bind(histogram)
  // An empty histogram has a mean of NaN, which some libraries treat as an overloaded process.
  const restart = (): void => {
    reset()
    histogram.record(1)
  }
  restart()
  return Object.assign(histogram, { enable: () => true, disable: () => true, reset: restart })
}

function replaceInSimulation(target: object, key: string, simulated: () => unknown): Patch {
  const real = Reflect.get(target, key) as (...args: unknown[]) => unknown // A method.
  function value(this: unknown, ...args: unknown[]): unknown {
    return currentExecutionContext() === undefined ? real.apply(this, args) : simulated()
  }
  return { target, key, value }
}
