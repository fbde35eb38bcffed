/**
 * Writes a diagram as a self-contained SVG document, with no scripts, external fonts or images.
 *
 * Labels never overlap, and the same diagram always produces the same bytes. `<title>` and `<desc>`
 * describe every edge in text for screen readers.
 */
import { at } from '../lookup.ts'
import {
  type Layout,
  type LayoutEdge,
  type LayoutNode,
  layOut,
  type Point,
  type EdgeRoute,
} from './layout.ts'
import type { DiagramNode, Diagram, DiagramEdge, TextLine } from './diagram.ts'
import { style } from './svg-style.ts'

/** The text that surrounds a diagram. */
export interface Caption {
  readonly title: string
  /** The heading above the diagram. */
  readonly name: string
  readonly header: readonly string[]
  readonly footer: readonly string[]
  /** The full text alternative for screen readers, as lines. */
  readonly description: readonly string[]
}

const MARGIN = 28
const HEADER = 64
const FOOTER = 40
const LINE_HEIGHT = 15
const PADDING = 14
/**
 * The mean character width as a fraction of the font size, for the monospace and sans-serif fonts.
 */
const MONO_WIDTH_RATIO = 0.61
const SANS_WIDTH_RATIO = 0.62
const SMALL_FONT_SIZE = 11
const NAME_FONT_SIZE = 14
const NAME_HEIGHT = 19
/** The minimum distance between two edges where they attach to a node. */
const PORT_SPACING = 16

/** Lays out a diagram and returns it as an SVG document. */
export function renderSvgPage(diagram: Diagram, caption: Caption): string {
  const boxes = diagram.nodes.map((node) => toLayoutNode(node, diagram.edges))
  const layout = layOut(boxes, diagram.edges.map(toLayoutEdge))
  const [header, footer] = [caption.header.join(SEPARATOR), caption.footer.join(SEPARATOR)]
  const texts = [header, footer].map((each) => textWidth(each, SMALL_FONT_SIZE, SANS_WIDTH_RATIO))
  const contentWidth = Math.max(layout.width, ...texts, 480)
  const width = Math.ceil(contentWidth + 2 * MARGIN)
  const height = Math.ceil(layout.height + 2 * MARGIN + HEADER + FOOTER)
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" width="${width}" height="${height}" role="img" aria-labelledby="map-title map-desc">`,
    `<title id="map-title">${escapeXml(caption.title)}</title>`,
    `<desc id="map-desc">${escapeXml(caption.description.join('\n'))}</desc>`,
    `<style>${style}</style>`,
    `<rect class="background" width="${width}" height="${height}"/>`,
    `<text class="title" x="${MARGIN}" y="${MARGIN + 14}">${escapeXml(caption.name)}</text>`,
    `<text class="small" x="${MARGIN}" y="${MARGIN + 36}">${escapeXml(header)}</text>`,
    `<g transform="translate(${round((width - layout.width) / 2)} ${MARGIN + HEADER})">`,
    ...diagram.edges.map((edge, index) => renderEdge(edge, at(layout.routes, index))),
    ...diagram.nodes.map((node, index) => renderNode(node, at(boxes, index), layout, index)),
    '</g>',
    `<text class="small" x="${MARGIN}" y="${height - MARGIN}">${escapeXml(footer)}</text>`,
    '</svg>',
    '',
  ].join('\n')
}

/** Separates the items of the header and footer. */
const SEPARATOR = '  ·  '

function toLayoutNode({ name, lines }: DiagramNode, edges: readonly DiagramEdge[]): LayoutNode {
  const ports = Math.max(
    edges.filter(({ source }) => source === name).length,
    edges.filter(({ target }) => target === name).length,
  )
  const widths = [
    textWidth(name, NAME_FONT_SIZE, SANS_WIDTH_RATIO),
    ...lines.map(({ text }) => monoWidth(text)),
  ]
  return {
    id: name,
    width: Math.max(110, ...widths) + 2 * PADDING,
    height: Math.max(
      (ports + 1) * PORT_SPACING,
      2 * PADDING + NAME_HEIGHT + lines.length * LINE_HEIGHT,
    ),
  }
}

function toLayoutEdge({ source, target, lines }: DiagramEdge): LayoutEdge {
  const width = Math.max(...lines.map(({ text }) => monoWidth(text)))
  return { source, target, label: { width, height: lines.length * LINE_HEIGHT + 8 } }
}

function renderEdge(edge: DiagramEdge, route: EdgeRoute): string {
  const { kind, status, source, target, lines } = edge
  const title = `${source} to ${target}, ${kind}: ${lines.map(({ text }) => text).join(', ')}`
  return [
    `<g class="${kind} ${status}">`,
    `<title>${escapeXml(title)}</title>`,
    `<path class="edge" d="${buildPathData(route.points)}"/>`,
    `<path class="head" d="${buildArrowhead(route.points)}"/>`,
    ...renderLines(lines, route.label),
    '</g>',
  ].join('')
}

/**
 * Smaller changes in height are drawn as straight lines, because a tiny curve looks like a glitch.
 */
const BEND_MIN = 4

/**
 * Builds SVG path data that is straight where the height is constant and curved where it changes.
 */
function buildPathData(points: readonly Point[]): string {
  const steps = points.slice(1).map((point, index) => {
    const before = at(points, index)
    if (Math.abs(before.y - point.y) < BEND_MIN) return `L${formatPoint(point)}`
    const middle = (before.x + point.x) / 2
    return `C${formatPoint({ x: middle, y: before.y })} ${formatPoint({ x: middle, y: point.y })} ${formatPoint(point)}`
  })
  return `M${formatPoint(at(points, 0))}${steps.join('')}`
}

/** Builds the path data of an arrowhead. Edges always reach their target horizontally. */
function buildArrowhead(points: readonly Point[]): string {
  const tip = at(points, points.length - 1)
  const before = points.findLast(({ x }) => x !== tip.x) ?? tip
  const back = before.x < tip.x ? -9 : 9
  const [upper, lower] = [-4.5, 4.5].map((y) => formatPoint({ x: tip.x + back, y: tip.y + y }))
  return `M${formatPoint(tip)}L${upper}L${lower}Z`
}

function renderNode(
  node: DiagramNode,
  { width, height }: LayoutNode,
  layout: Layout,
  index: number,
): string {
  const { x, y } = at(layout.nodes, index)
  const top = y + (height - NAME_HEIGHT - node.lines.length * LINE_HEIGHT) / 2
  return [
    `<g class="${node.kind}">`,
    `<rect class="node" x="${round(x)}" y="${round(y)}" width="${round(width)}" height="${round(height)}" rx="8"/>`,
    `<text class="name" x="${round(x + PADDING)}" y="${round(top + NAME_FONT_SIZE - 3)}">${escapeXml(node.name)}</text>`,
    ...renderLines(node.lines, { x: x + PADDING, y: top + NAME_HEIGHT }),
    '</g>',
  ].join('')
}

function renderLines(lines: readonly TextLine[], { x, y }: Point): string[] {
  return lines.map(({ text, tone }, index) => {
    const kind = `mono small ${tone}`
    const base = y + (index + 1) * LINE_HEIGHT - 4
    return `<text class="${kind}" x="${round(x)}" y="${round(base)}">${escapeXml(text)}</text>`
  })
}

/** Returns the width of a line of small monospace text. */
function monoWidth(text: string): number {
  return textWidth(text, SMALL_FONT_SIZE, MONO_WIDTH_RATIO)
}

function textWidth(text: string, size: number, widthRatio: number): number {
  return text.length * size * widthRatio
}

function formatPoint({ x, y }: Point): string {
  return `${round(x)} ${round(y)}`
}

function round(value: number): number {
  return Math.round(value * 10) / 10
}

const ENTITIES: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
}

/**
 * Escapes text for XML. Control characters become spaces, because most of them make an XML document
 * invalid.
 */
function escapeXml(text: string): string {
  return text.replaceAll(/[&<>"]|[^\P{C}\n]/gu, (each) => ENTITIES[each] ?? ' ')
}
