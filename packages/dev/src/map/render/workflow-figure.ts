/**
 * Draws a workflow for an SVG page: its steps from top to bottom, each compensation to the right of its
 * step, and a frame around each loop, group or set of parallel branches.
 *
 * Steps form a tree, so each figure is sized from the figures inside it and nothing can overlap.
 */
import type { WorkflowNode, StepNode } from '../background.ts'
import {
  describeAction,
  describeCompensation,
  describeCompensationLimits,
  describeLimits,
  describeWorkflow,
  formatStepName,
} from './background-label.ts'
import { escapeXml, type Figure, monoWidth, place } from './svg-page.ts'

const PADDING = 12
const LINE_HEIGHT = 15
/** The vertical space for an arrow between two steps. */
const STEP_GAP = 20
/** The distance of those arrows from the left edge of the steps. */
const ARROW_X = 28
const COMPENSATION_GAP = 30
const FRAME_HEADER = 28
/** The font size of the heading, relative to all other text. */
const HEADING_SCALE = 14 / 11

/** Draws a workflow with its name and limits. */
export function drawWorkflow(workflow: WorkflowNode): Figure {
  const title = `workflow ${workflow.id}`
  const heading = drawLines([
    { text: title, style: 'heading' },
    ...describeWorkflow(workflow).map((text) => ({ text, style: 'declared' })),
  ])
  const pivot = workflow.steps.findIndex(({ phase }) => phase === 'pivot')
  const hasStepsAfter = pivot >= 0 && pivot < workflow.steps.length - 1
  const steps = drawSequence(workflow.steps, workflow, hasStepsAfter ? pivot : undefined)
  const top = heading.height + PADDING
  return {
    width: Math.max(heading.width, HEADING_SCALE * monoWidth(title), steps.width),
    height: top + steps.height,
    svg: `<g class="workflow">${heading.svg}${place(steps, 0, top)}</g>`,
  }
}

/** Stacks steps and joins them with arrows. A boundary is drawn below the step at `pivot`. */
function drawSequence(steps: readonly StepNode[], workflow: WorkflowNode, pivot?: number): Figure {
  const leaves = steps.filter((step) => !('branches' in step))
  const boxWidth = Math.max(0, ...leaves.map((step) => drawLines(stepText(step, workflow)).width))
  const figures = steps.map((step) =>
    'branches' in step
      ? drawFrame(step, workflow)
      : drawStep(step, workflow, boxWidth + 2 * PADDING),
  )
  const note = drawLines([{ text: 'after the pivot: never compensated', style: 'declared' }])
  const noteX = ARROW_X + PADDING
  const noteWidth = pivot === undefined ? 0 : noteX + note.width
  const width = Math.max(noteWidth, ...figures.map((each) => each.width))
  const parts: string[] = []
  let y = 0
  for (const [index, figure] of figures.entries()) {
    parts.push(place(figure, 0, y))
    y += figure.height
    if (index === figures.length - 1) break
    const gap = index === pivot ? 2 * STEP_GAP + 4 : STEP_GAP
    if (index === pivot)
      parts.push(`<path class="boundary" d="M0 ${y + 16}h${width}"/>`, place(note, noteX, y + 22))
    parts.push(
      `<path class="flow" d="M${ARROW_X} ${y}v${gap - 7}"/>`,
      `<path class="flow-head" d="M${ARROW_X} ${y + gap}l-4 -8h8Z"/>`,
    )
    y += gap
  }
  return { width, height: y, svg: parts.join('') }
}

function stepText(step: StepNode, workflow: WorkflowNode): readonly Line[] {
  return [
    { text: formatStepName(step), style: 'name' },
    { text: describeAction(step), style: 'action' },
    ...describeLimits(step, workflow).map((text) => ({ text, style: 'declared' })),
  ]
}

function drawStep(step: StepNode, workflow: WorkflowNode, width: number): Figure {
  const marks = [`step-${step.kind}`, step.phase, ...(step.isConditional ? ['conditional'] : [])]
  const box = drawBox(stepText(step, workflow), marks.join(' '), width)
  const compensation = describeCompensation(step)
  if (compensation === undefined) return box
  const undo = drawBox(
    [
      { text: 'compensation', style: 'declared' },
      { text: compensation, style: 'action' },
      ...describeCompensationLimits(step, workflow).map((text) => ({ text, style: 'declared' })),
    ],
    'compensation',
  )
  const [x, y] = [box.width + COMPENSATION_GAP, box.height / 2]
  const arrow = `<path class="undo" d="M${box.width} ${y}H${x - 7}"/><path class="undo-head" d="M${x} ${y}l-8 -4v8Z"/>`
  return {
    width: x + undo.width,
    height: Math.max(box.height, undo.height),
    svg: box.svg + arrow + place(undo, x, 0),
  }
}

/** Draws the branches of a step side by side in a frame. A loop has an arrow back to its start. */
function drawFrame(step: Extract<StepNode, { branches: unknown }>, workflow: WorkflowNode): Figure {
  const title = drawLines([
    { text: `${formatStepName(step)}: ${describeAction(step)}`, style: 'name' },
  ])
  const branches = step.branches.map((each) => drawSequence(each, workflow))
  const inner = Math.max(...branches.map((each) => each.height))
  const isLoop = 'max' in step
  const parts = [place(title, PADDING, 7)]
  let x = isLoop ? 2.5 * PADDING : PADDING
  if (isLoop) {
    const top = FRAME_HEADER + PADDING
    parts.push(
      `<path class="flow" d="M${x} ${FRAME_HEADER + inner - PADDING}H${PADDING}V${top}H${x - 7}"/>`,
      `<path class="flow-head" d="M${x} ${top}l-8 -4v8Z"/>`,
    )
  }
  for (const [index, branch] of branches.entries()) {
    if (index > 0)
      parts.push(`<path class="divider" d="M${x - PADDING} ${FRAME_HEADER}v${inner}"/>`)
    parts.push(place(branch, x, FRAME_HEADER))
    x += branch.width + 2 * PADDING
  }
  const width = Math.max(x - PADDING, title.width + 2 * PADDING)
  const height = FRAME_HEADER + inner + PADDING
  const frame = `<rect class="frame${step.isConditional ? ' conditional' : ''}" width="${width}" height="${height}" rx="8"/>`
  return { width, height, svg: frame + parts.join('') }
}

function drawBox(lines: readonly Line[], marks: string, widthMin = 0): Figure {
  const text = drawLines(lines)
  const [width, height] = [Math.max(widthMin, text.width + 2 * PADDING), text.height + 14]
  const rect = `<rect class="node" width="${width}" height="${height}" rx="8"/>`
  return { width, height, svg: `<g class="${marks}">${rect}${place(text, PADDING, 7)}</g>` }
}

/** A line of text and its CSS class. */
interface Line {
  readonly text: string
  readonly style: string
}

function drawLines(lines: readonly Line[]): Figure {
  const texts = lines.map(
    ({ text, style }, index) =>
      `<text class="mono small ${style}" y="${(index + 1) * LINE_HEIGHT - 4}">${escapeXml(text)}</text>`,
  )
  const width = Math.ceil(Math.max(...lines.map(({ text }) => monoWidth(text))))
  return { width, height: lines.length * LINE_HEIGHT, svg: texts.join('') }
}
