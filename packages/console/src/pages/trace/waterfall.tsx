/**
 * The waterfall: one row per span, with its attempt number and the deadline that was left.
 */
import { useEffect, useRef, useState } from 'preact/hooks'
import type { Span, Trace } from '../../api/types.ts'
import { Badge, StatusIcon } from '../../components/badge.tsx'
import { Icon } from '../../components/icon.tsx'
import { Card } from '../../components/page.tsx'
import { ServiceName, useServiceColor } from '../../components/values.tsx'
import { formatDuration } from '../../format.ts'
import { useAddress } from '../../router.ts'
import { Outcome, outcomeOf } from './outcome.tsx'
import { isRoutineSql, remainingMs, type SpanRow, toRows } from './span-tree.ts'

const INDENT_PX = 12
const DEPTH_SHOWN_MAX = 12

/** `selected` is highlighted and scrolled into view. */
export function Waterfall({ trace, selected }: { trace: Trace; selected: Span | undefined }) {
  const [collapsed, setCollapsed] = useState<ReadonlySet<string>>(new Set())
  const [isSqlShown, setSqlShown] = useState(false)
  const list = useRef<HTMLUListElement>(null)
  useEffect(() => {
    list.current?.querySelector('[aria-current=true]')?.scrollIntoView({ block: 'nearest' })
  }, [selected?.spanId])

  const toggle = (id: string) =>
    setCollapsed(
      new Set(
        collapsed.has(id) ? [...collapsed].filter((each) => each !== id) : [...collapsed, id],
      ),
    )
  const sqlCount = trace.spans.filter(isRoutineSql).length
  const spans = trace.spans.filter((span) => isSqlShown || span === selected || !isRoutineSql(span))
  const actions = (
    <>
      {trace.services.map((name) => (
        <ServiceName key={name} name={name} />
      ))}
      <span>
        <span class="span-deadline ends deadline-key" />
        deadline
      </span>
      <label class="row">
        <input type="checkbox" checked={isSqlShown} onChange={() => setSqlShown(!isSqlShown)} />
        Show SQL ({sqlCount})
      </label>
    </>
  )
  return (
    <Card title="Waterfall" actions={actions} class="waterfall">
      <div class="span-row span-heading" aria-hidden="true">
        <span>Span</span>
        <span class="ticks">
          <span>0</span>
          <span>{formatDuration(trace.durationMs / 2)}</span>
          <span>{formatDuration(trace.durationMs)}</span>
        </span>
        <span>Duration</span>
        <span>Deadline left</span>
      </div>
      <ul class="scrolls" ref={list}>
        {toRows(spans, collapsed).map((row) => (
          <Row
            key={row.span.spanId}
            trace={trace}
            row={row}
            isSelected={row.span === selected}
            isCollapsed={collapsed.has(row.span.spanId)}
            onToggle={() => toggle(row.span.spanId)}
          />
        ))}
      </ul>
    </Card>
  )
}

interface RowProps {
  trace: Trace
  row: SpanRow
  isSelected: boolean
  isCollapsed: boolean
  onToggle: () => void
}

function Row({ trace, row, isSelected, isCollapsed, onToggle }: RowProps) {
  const { update } = useAddress()
  const { span, depth, hasChildren } = row
  const attempt = span.attributes['holdfast.attempt']
  const leftMs = remainingMs(span)
  const indent = { paddingLeft: `${Math.min(depth, DEPTH_SHOWN_MAX) * INDENT_PX}px` }
  return (
    <li class={`span-row ${useServiceColor(span.service)}`}>
      <span class="span-name" style={indent}>
        {hasChildren ? (
          <button
            class="span-toggle"
            aria-label={`Children of ${span.name}`}
            aria-expanded={!isCollapsed}
            onClick={onToggle}
          >
            <Icon name="down" />
          </button>
        ) : (
          <span class="span-toggle" />
        )}
        <button
          class="row-link service truncate"
          aria-current={isSelected}
          title={`${span.service}: ${span.name}`}
          onClick={() => update({ span: span.spanId })}
        >
          <span class="visually-hidden">{span.service}: </span>
          {span.name}
        </button>
        {Number(attempt) > 1 && <Badge tone="warn">attempt {attempt}</Badge>}
        <Outcome {...outcomeOf(span)} />
        {span.status === 'error' && <StatusIcon status="error" />}
      </span>
      <Bar trace={trace} span={span} />
      <span>{formatDuration(span.durationMs)}</span>
      <span class="muted">
        {leftMs !== null && <span class="visually-hidden">Deadline left: </span>}
        {leftMs !== null && formatDuration(leftMs)}
      </span>
    </li>
  )
}

function Bar({ trace, span }: { trace: Trace; span: Span }) {
  const offsetMs = span.startAtMs - trace.startAtMs
  const roomMs = trace.durationMs - offsetMs
  const leftMs = remainingMs(span)
  const percent = (ms: number) => `${(100 * ms) / (trace.durationMs || 1)}%`
  const extent = (ms: number) => ({ left: percent(offsetMs), width: percent(Math.min(ms, roomMs)) })
  return (
    <span class="span-track">
      {leftMs !== null && (
        <span
          class={leftMs <= roomMs ? 'span-deadline ends' : 'span-deadline'}
          style={extent(leftMs)}
        />
      )}
      <span class={`span-bar ${span.status}`} style={extent(span.durationMs)} />
    </span>
  )
}
