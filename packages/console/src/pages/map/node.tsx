/**
 * A node of the map: a service, an external service, a client or the public.
 */
import type { MapNode } from '../../api/types.ts'
import { StatusIcon } from '../../components/badge.tsx'
import { Icon } from '../../components/icon.tsx'
import { useServiceColor } from '../../components/values.tsx'
import { countOf, formatRate } from '../../format.ts'
import { pageUrl } from '../../router.ts'
import { boxStyle } from './geometry.ts'

const ICONS = { service: 'server', external: 'globe', client: 'code', public: 'user' } as const
const KINDS = { service: 'service', external: 'external', client: 'client', public: 'HTTP clients' }

/** A service links to its traces. */
export function Node({ node }: { node: MapNode }) {
  const { topic, language, kind, instances, observed, health, outage } = node
  const name = topic ?? node.name
  const what = topic === undefined ? (language ?? KINDS[kind]) : 'topic'
  const where = instances === null ? what : countOf(instances.up, 'instance')
  return (
    <a
      class={`node node-${kind} ${health} ${useServiceColor(name)}`}
      style={boxStyle(node.box)}
      href={pageUrl('traces', kind === 'service' ? { service: name } : {})}
      title={node.team === null ? name : `${name} (team ${node.team})`}
    >
      <span class="node-title">
        <span class="node-icon">
          <Icon name={ICONS[kind]} />
        </span>
        <strong class="truncate">{name}</strong>
      </span>
      <span class="node-facts">
        <span class={outage === null ? 'truncate' : 'truncate text-bad'}>
          {outage ?? where}
          {outage === null && observed !== null && ` · ${formatRate(observed.ratePerSecond)}`}
        </span>
      </span>
      {(health === 'failing' || health === 'degraded') && <StatusIcon status={health} />}
    </a>
  )
}
