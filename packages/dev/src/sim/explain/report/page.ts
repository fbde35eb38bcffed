/**
 * Renders the HTML page around the space-time diagrams: the failure summary, the legend and the
 * step slider.
 */
import { SCRIPT, STYLE } from './assets.ts'
import { escapeHtml } from './escape.ts'

/** One diagram with its caption. */
export interface Figure {
  readonly caption: string
  readonly kind: string
  readonly svg: string
  /** Holdfast's own statements, one line each. */
  readonly frameworkSql: readonly string[]
}

/** The contents of the page. */
export interface Page {
  readonly title: string
  readonly summary: readonly string[]
  readonly evidence: readonly string[]
  /** The command that replays the run. */
  readonly replayCommand: string
  /** The diagrams, with the failing run first. */
  readonly figures: readonly Figure[]
  /** The number of messages that are not drawn. */
  readonly omittedCount: number
}

/** Renders the page as a self-contained HTML document. */
export function renderPage({
  title,
  summary,
  evidence,
  replayCommand,
  figures,
  omittedCount,
}: Page): string {
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>${escapeHtml(title)}</title>
<style>${STYLE}</style>
<main>
<h1>${escapeHtml(title)}</h1>
<ol>${summary.map((line) => `<li>${escapeHtml(line).replaceAll(/`(.+?)`/g, '<code>$1</code>')}</li>`).join('')}</ol>${evidence.length === 0 ? '' : `<pre>${evidence.map(escapeHtml).join('\n')}</pre>`}
<details><summary>How to read the diagram</summary>
<p>${READING_GUIDE}</p>
</details>
<p class="legend">${LEGEND}</p>
<p class="controls"><label>Step <input type="range" id="step" min="0" max="0" value="0"></label>
<span class="keys"><kbd>←</kbd> <kbd>→</kbd> previous or next step, <kbd>Home</kbd> <kbd>End</kbd> first or last step.</span>
<output id="step-details" for="step"></output></p>
<div class="pair">${figures.map(renderFigure).join('')}</div>
<p class="dim">${omittedCount === 0 ? '' : `${omittedCount} other messages are not shown. `}To replay this run: <code>${escapeHtml(replayCommand)}</code></p>
</main>
<script>${SCRIPT}</script>
</html>
`
}

function renderFigure({ caption, kind, svg, frameworkSql }: Figure): string {
  const folded =
    frameworkSql.length === 0
      ? ''
      : `<details><summary>Holdfast's own SQL (${frameworkSql.length})</summary><pre>${frameworkSql.map(escapeHtml).join('\n')}</pre></details>`
  return `<figure class="${kind}"><figcaption>${escapeHtml(caption)}</figcaption>${svg}${folded}</figure>`
}

const READING_GUIDE = `Each column is a process or a database, and time runs downward. Each arrow is a message, drawn
from when it was sent to when it arrived. An arrow that ends in ✕ was lost. Its sender is not notified, and a
caller that receives no response cannot know whether its request took effect. Injected faults are shown in red or
with thick lines. The simulation is deterministic, so the replay command below reproduces this run exactly.
Hover over an element to see its details.`

const LEGEND = [
  ['request', '→ request'],
  ['response', '→ response'],
  ['lost', '✕ lost message'],
  ['late', '→ late message'],
  ['duplicate', '→ duplicate message'],
]
  .map(([kind, label]) => `<span class="${kind}">${label}</span>`)
  .concat('<span>● SQL statement</span>', '<span>◉ commit</span>')
  .concat('<span class="lost">✖ process crash</span>', '<span>┄ time skipped</span>')
  .join(' ')
