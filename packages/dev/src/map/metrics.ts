/**
 * The values computed from a system's graph, which the lints check and the renderers display.
 */
import type { AttemptsThatFit } from './analysis/attempts.ts'
import type { CallGraph } from './analysis/call-graph.ts'
import type { Latency } from './analysis/latency.ts'
import type { Demand } from './analysis/load.ts'
import type { CallEdge, Graph } from './graph.ts'
import type { Path } from './path.ts'

/** A call edge and its computed metrics. */
export interface CallMetrics extends Latency {
  readonly edge: CallEdge
  readonly fit: AttemptsThatFit
  /** The worst-case number of calls in flight, or `undefined` if the edge's rate is unknown. */
  readonly inFlight: number | undefined
  /** True if workflows, schedules or leaders use the edge, and no handler of a request or event does. */
  readonly isBackgroundOnly: boolean
}

/** The computed metrics of a system, which are the input to the lints. */
export interface SystemMetrics {
  readonly graph: Graph
  readonly callGraph: CallGraph
  readonly calls: readonly CallMetrics[]
  readonly paths: readonly Path[]
  /** The load on each service. It is empty if no request rate is given. */
  readonly demands: readonly Demand[]
}
