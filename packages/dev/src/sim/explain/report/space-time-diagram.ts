/**
 * Renders a failing run as a self-contained HTML report, with the failure summary and space-time
 * diagrams of the failing run and the closest passing run.
 *
 * The arrow keys step through both diagrams, and tooltips show the details.
 *
 * Invariants:
 *   report-is-self-contained: The report loads no external resources, and all text in it is escaped.
 *
 * Based on Lamport's space-time diagrams (1978), with Maelstrom's compressed time axis.
 */
import { buildDiagramModel } from './diagram-model.ts'
import { renderDiagram, formatTime } from './diagram-svg.ts'
import { type Figure, renderPage } from './page.ts'
import type { TraceStep } from '../../kernel/trace.ts'

/** The contents of a failure report. */
export interface ReportInput {
  readonly title: string
  readonly steps: readonly TraceStep[]
  readonly summary: readonly string[]
  /** Lines that are shown as they are, below the summary. */
  readonly evidence?: readonly string[]
  /** The command that replays the run. */
  readonly replayCommand: string
  /** The closest passing run, and a description of what was removed to make it pass. */
  readonly passing?: { readonly steps: readonly TraceStep[]; readonly without: string } | undefined
  /** The times of the statements that raced, if any did. */
  readonly raceTimesUs?: readonly number[] | undefined
}

/** Renders the failure report as an HTML document. */
export function renderReport({
  title,
  steps,
  summary,
  evidence = [],
  replayCommand,
  passing,
  raceTimesUs,
}: ReportInput): string {
  const endUs = steps.at(-1)?.atUs ?? 0
  const failing = toFigure('This run fails', 'failing', steps, raceTimesUs)
  const figures = [failing]
  if (passing !== undefined) {
    const caption = `Without ${passing.without}, the same run passes`
    figures.push(
      toFigure(
        caption,
        'passing',
        passing.steps.filter(({ atUs }) => atUs <= endUs),
      ),
    )
  }
  return renderPage({
    title,
    summary,
    evidence,
    replayCommand,
    figures,
    omittedCount: failing.omittedCount,
  })
}

function toFigure(
  caption: string,
  kind: 'failing' | 'passing',
  steps: readonly TraceStep[],
  raceTimesUs?: readonly number[],
): Figure & { readonly omittedCount: number } {
  const model = buildDiagramModel(steps, raceTimesUs)
  const frameworkSql = model.frameworkStatements.map(
    ({ atUs, source, detail }) =>
      `${formatTime(atUs).padStart(10)}  ${source}  ${detail.split(' -> ', 1)[0]}`,
  )
  const svg = renderDiagram(model, `space-time diagram of the ${kind} run`)
  return { caption, kind, svg, frameworkSql, omittedCount: model.omittedCount }
}
