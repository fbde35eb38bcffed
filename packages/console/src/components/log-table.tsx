/**
 * Log lines. Each expands to show all its fields, and links to its span.
 */
import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import type { LogLevel, LogLine } from '../api/types.ts'
import { formatValue } from '../format.ts'
import { Badge, type Tone } from './badge.tsx'
import { type Column, Table } from './table.tsx'
import { Json, ServiceName, Time, TraceLink } from './values.tsx'

const TONES: Readonly<Record<LogLevel, Tone>> = {
  trace: 'neutral',
  debug: 'neutral',
  info: 'info',
  warn: 'warn',
  error: 'bad',
  fatal: 'bad',
}

const COLUMNS: readonly Column<LogLine>[] = [
  { title: 'Time', width: 122, style: 'wrap', cell: ({ atMs }) => <Time atMs={atMs} isPrecise /> },
  { title: 'Level', width: 76, cell: ({ level }) => <Badge tone={TONES[level]}>{level}</Badge> },
  { title: 'Service', width: 120, cell: ({ service }) => <ServiceName name={service} /> },
  { title: 'Message', style: 'wrap', cell: (line) => <Message line={line} /> },
  {
    title: 'Trace',
    width: 100,
    cell: (line) => (
      <TraceLink traceId={line.hasTrace ? line.traceId : null} spanId={line.spanId} />
    ),
  },
]

/** `empty` is shown if there are no lines. */
export function LogTable(props: { lines: readonly LogLine[]; empty: ComponentChildren }) {
  return (
    <div class="log-table">
      <Table
        label="Log lines"
        columns={COLUMNS}
        rows={props.lines}
        rowKey={({ id }) => id}
        empty={props.empty}
      />
    </div>
  )
}

function Message({ line }: { line: LogLine }) {
  const [isOpen, setOpen] = useState(false)
  // The root cause stands for the errors and their stacks until the line is opened.
  const fields = Object.entries(line.fields)
    .filter(([, value]) => line.rootCause === null || !('stack' in Object(value)))
    .map(([key, value]) => `${key}=${formatValue(value)}`)
  return (
    <>
      <button
        class={isOpen ? 'row-link log-message' : 'row-link log-message truncate'}
        aria-expanded={isOpen}
        onClick={() => setOpen(!isOpen)}
      >
        {line.message || '(no message)'}
        {!isOpen && <span class="mono muted">{fields.join('  ')}</span>}
      </button>
      {line.rootCause !== null && <span class="root-cause mono text-bad">{line.rootCause}</span>}
      {isOpen && <Json value={line.fields} />}
    </>
  )
}
