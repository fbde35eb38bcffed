/**
 * JSON renderer for the service map. `docs/services/reference/map.schema.json` describes every field.
 *
 * Invariants:
 *   map-fields-are-only-added: Within one `version`, fields may be added but are never renamed or removed.
 *   unbounded-is-null: Unbounded values are `null`, because JSON has no Infinity.
 */
import type { Demand } from '../analysis/load.ts'
import type { Finding } from '../lints/finding.ts'
import { findUndeclaredEdges } from '../observed/undeclared-edges.ts'
import type { Observation } from '../observed/aggregate.ts'
import type { Path } from '../path.ts'
import type { Probability } from '../analysis/reliability.ts'
import type { SystemMap } from '../system-map.ts'
import type { CallMetrics } from '../metrics.ts'
import { backgroundJson } from './background-json.ts'
import { stalenessJson } from './staleness-label.ts'
import { bounded, type Json } from './json-value.ts'

export type { Json } from './json-value.ts'

/**
 * Converts the map to a JSON value.
 *
 * @experimental This API can change in any minor version.
 */
export function toJson(map: SystemMap): Json {
  const { graph, calls, paths, demands, assumed, findings, observation, broker } = map
  return {
    version: 1,
    system: graph.system,
    services: graph.services.map(({ name, isExternal, language, team, store, sharding }) => ({
      name,
      external: isExternal,
      ...(language && { language }),
      team: team ?? null,
      store: store ?? null,
      ...(sharding && { sharding: { ...sharding } }),
    })),
    clients: graph.clients.map(({ name, calls: all }) => ({ name, calls: all })),
    stores: graph.stores.map(({ name, owners }) => ({ name, owners })),
    calls: calls.map((each) => callJson(each, observation)),
    broker: { ...broker },
    events: graph.events.map(
      ({ name, source, target, event, orderedBy, isPushed, awaitedBy, topic }) => ({
        name,
        source,
        target,
        event,
        orderedBy: orderedBy ?? null,
        ack: isPushed ? 'consumer' : topic ? 'broker' : broker.ack,
        ...(topic && { topic: topic.name }),
        awaitedBy,
        observed: observedEventJson(name, observation),
      }),
    ),
    ...backgroundJson(graph),
    undeclaredEdges: findUndeclaredEdges(graph, observation).map(({ name }) => name),
    demands: demands.map(demandJson),
    paths: paths.map(pathJson),
    staleness: stalenessJson(map.staleness),
    findings: findings.map(findingJson),
    assumed: {
      availabilityDefault: assumed.availabilityDefault,
      availability: assumed.availability,
      ratePerSecond: assumed.ratePerSecond ?? null,
      workMs: assumed.workMs,
      instances: assumed.instances,
      causes: Object.keys(assumed.causes),
    },
  }
}

function callJson(
  { edge, fit, inFlight, enforcedMs, unenforcedMs, isBackgroundOnly }: CallMetrics,
  observation: Observation | undefined,
): Json {
  const { name, source, target, operation, kind, isIdempotent, policy } = edge
  return {
    name,
    source,
    target,
    operation,
    kind,
    repeatable: isIdempotent,
    policy: {
      deadlineMs: policy.deadlineMs,
      attemptsMax: policy.attemptsMax,
      fallback: policy.hasFallback,
      budgetRatio: policy.budgetRatio ?? null,
      suppressesRetries: policy.suppressesRetries,
    },
    attemptsThatFit: { slow: fit.slow, fast: fit.fast },
    worstMs: { enforced: bounded(enforcedMs), unenforced: bounded(unenforcedMs) },
    inFlight: inFlight === undefined ? null : bounded(inFlight),
    backgroundCallers: edge.backgroundCallers.map((each) => ({ kind: each.kind, name: each.name })),
    backgroundOnly: isBackgroundOnly,
    observed: observedCallJson(name, observation),
  }
}

function observedCallJson(name: string, observation: Observation | undefined): Json {
  const observed = observation?.calls.get(name)
  if (observed === undefined) return null
  const { count, p50Ms, p99Ms, worstMs, outcomes, degraded, attemptsMean, attemptsMax } = observed
  return { count, p50Ms, p99Ms, worstMs, outcomes, degraded, attemptsMean, attemptsMax }
}

function observedEventJson(name: string, observation: Observation | undefined): Json {
  const observed = observation?.events.get(name)
  if (observed === undefined) return null
  const { count, p50Ms, p99Ms, worstMs, attemptsMax, failed, duplicates, dead } = observed
  return { count, p50Ms, p99Ms, worstMs, attemptsMax, failed, duplicates, dead }
}

function pathJson(path: Path): Json {
  const { name, entryPoint, isEvent, waits, amplification, depth, fanOut, availability } = path
  const { base, product, bounded: atMost, down, path: heaviest, deliveries } = amplification
  return {
    name,
    entryPoint,
    event: isEvent,
    background: path.isBackground,
    waitsMs: {
      enforced: bounded(waits.enforcedMs),
      unenforced: bounded(waits.unenforcedMs),
      path: waits.path,
    },
    amplification: {
      base: bounded(base),
      product: bounded(product),
      bounded: bounded(atMost),
      down: bounded(down),
      deliveries,
      callerAttempts: amplification.callerAttempts,
      path: heaviest,
    },
    depth: { calls: bounded(depth.calls), path: depth.path },
    fanOut: { calls: bounded(fanOut.calls), tailRatio: fanOut.tailRatio },
    availability: {
      withFallbacks: probabilityJson(availability.withFallbacks),
      withoutFallbacks: probabilityJson(availability.withoutFallbacks),
      needs: availability.needs,
    },
    asyncDependencies: path.asyncDependencies,
  }
}

function demandJson(demand: Demand): Json {
  const { service, ratePerSecond, worstPerSecond, capacityPerSecond, headroom } = demand
  return {
    service,
    ratePerSecond: bounded(ratePerSecond),
    worstPerSecond: bounded(worstPerSecond),
    capacityPerSecond: capacityPerSecond ?? null,
    headroom: headroom === undefined ? null : bounded(headroom),
  }
}

function probabilityJson({ low, high }: Probability): Json {
  return { low, high }
}

function findingJson({ code, severity, location, path, message, fix }: Finding): Json {
  return { code, severity, location, path, message, fix }
}
