/**
 * Renders the API as Markdown pages. Signatures are HTML, because their type names are links.
 */
import { ts } from '../../compiler.ts'
import type { Api, Code, Declaration } from './extract.ts'
import { type Topic, TOPICS } from './topics.ts'

type LinkTo = (declaration: Declaration) => string

const INTERNAL_NOTE = 'These types appear in the signatures above, but cannot be imported by name.'

const topicOf = ({ file }: Declaration) => TOPICS.find(({ files }) => files.test(file))

/** Returns the index of all exports, and the text of each topic's page by its name. */
export function renderApi({ entryPoints, declarations }: Api): {
  readonly index: string
  readonly pages: ReadonlyMap<string, string>
} {
  const sorted = declarations.toSorted(
    (a, b) => Number(a.isType) - Number(b.isType) || a.name.localeCompare(b.name, 'en'),
  )
  const anchors = anchorsOf(sorted)
  const linkTo: LinkTo = (each) => `${topicOf(each)?.name}.html#${anchors.get(each)}`
  const pages = TOPICS.map((topic) => {
    const own = sorted.filter((each) => topicOf(each) === topic)
    return [topic.name, renderTopic(topic, own, linkTo)] as const
  })
  const index = entryPoints.flatMap(({ name, comment }) => [
    `## \`${name}\``,
    renderComment(comment.replace(/^`[^`]+`: (.)/, (_, first: string) => first.toUpperCase())),
    ...TOPICS.flatMap((topic) => {
      const links = sorted
        .filter((each) => each.entryPoints.includes(name) && topicOf(each) === topic)
        .map((each) => `[${each.name}](api/${linkTo(each)})`)
      return links.length === 0 ? [] : [`**${topic.title}:** ${links.join(', ')}`]
    }),
  ])
  return { index: index.join('\n\n'), pages: new Map(pages) }
}

/** Anchors keep their case, because `service` and `Service` are different exports. */
function anchorsOf(declarations: readonly Declaration[]): ReadonlyMap<Declaration, string> {
  return new Map(
    [...Map.groupBy(declarations, ({ name }) => name).values()].flatMap((namesakes) =>
      namesakes.map((each, index) => [each, index === 0 ? each.name : `${each.name}-${index}`]),
    ),
  )
}

function renderTopic(topic: Topic, declarations: readonly Declaration[], linkTo: LinkTo): string {
  const exported = declarations.filter(({ entryPoints }) => entryPoints.length > 0)
  const section = (title: string, list: readonly Declaration[], note = ''): readonly string[] =>
    list.length === 0
      ? []
      : [`## ${title}`, note, ...list.flatMap((each) => renderDeclaration(each, linkTo))]
  return [
    '---\noutline: [2, 3]\n---',
    `# API: ${topic.title}`,
    `Read [the guide](../../${topic.guide}.md) first. [The index](../api.md) lists the exports by import path.`,
    ...section(
      'Functions and constants',
      exported.filter(({ isType }) => !isType),
    ),
    ...section(
      'Types and classes',
      exported.filter(({ isType }) => isType),
    ),
    ...section(
      'Supporting types',
      declarations.filter((each) => !exported.includes(each)),
      INTERNAL_NOTE,
    ),
  ].join('\n\n')
}

function renderDeclaration(declaration: Declaration, linkTo: LinkTo): readonly string[] {
  const { name, entryPoints, signatures, members } = declaration
  const paths = entryPoints.map((each) => `<code>${each}</code>`).join(' or ')
  return [
    `### ${name} {#${linkTo(declaration).split('#')[1]}}`,
    paths === '' ? '' : `<p class="api-import">Import from ${paths}</p>`,
    ...signatures
      .filter(({ node }) => !isAugmentation(node))
      .flatMap(({ code, comment }) => [
        `<pre class="api-signature">${renderCode(code, linkTo).replace(/^export (async )?/, '')}</pre>`,
        renderComment(comment),
      ]),
    !declaration.isType && members.length > 0 ? '**Options**' : '',
    ...members.flatMap(({ code, comment }) => [
      '<div class="api-member">',
      `<pre>${renderCode(code, linkTo, '  ')
        .replace(/^readonly /, '')
        .replace(/^\w+/, '<b>$&</b>')}</pre>`,
      renderComment(comment),
      '</div>',
    ]),
  ]
}

/** True for a declaration inside `declare module`. Its members are listed with those of the interface itself. */
function isAugmentation({ parent }: ts.Node): boolean {
  return ts.isModuleBlock(parent)
}

function renderCode(code: Code, linkTo: LinkTo, indent = ''): string {
  return code
    .map((part) =>
      typeof part === 'string'
        ? escapeHtml(part.replaceAll(`\n${indent}`, '\n'))
        : `<a href="${linkTo(part.target)}">${part.text}</a>`,
    )
    .join('')
    .replaceAll(/\/\*\*.*?\*\//g, '<i>$&</i>')
}

function escapeHtml(text: string): string {
  return text.replaceAll(/[&<>{\n]/g, (character) => `&#${character.charCodeAt(0)};`)
}

const TAG_LABELS: Readonly<Record<string, string>> = {
  defaultValue: 'Default:',
  throws: 'Throws',
  returns: 'Returns',
  see: 'See',
  param: 'Parameter',
  deprecated: 'Deprecated.',
  experimental: 'Experimental.',
}

/** Converts a TSDoc comment to Markdown. */
function renderComment(comment: string): string {
  const tags = new RegExp(`(?<=^|\\s)(?=@(?:example|${Object.keys(TAG_LABELS).join('|')})\\b)`)
  return comment
    .split(tags)
    .map((part) => {
      const [, tag = '', text = part] = /^@(\w+)\s([\s\S]*)/.exec(part) ?? []
      if (tag === 'example') return `\`\`\`ts\n${text.trimEnd()}\n\`\`\``
      return tag === '' ? renderProse(text) : `**${TAG_LABELS[tag]}** ${renderProse(text)}`
    })
    .join('\n\n')
}

function renderProse(text: string): string {
  return text
    .trim()
    .replaceAll(/\{@link (\S+)\}/g, '`$1`')
    .replaceAll(/^ {2}(?=[a-z][a-z\d]*(?:-[a-z\d]+)+: )/gm, '- ')
    .replaceAll(/```[\s\S]*?```|`[^`]*`|<|\bHF_[A-Z_]*[A-Z]\b/g, (found) => {
      if (found === '<') return '&lt;'
      const [, code] = /^`?(HF_[A-Z_]*[A-Z])`?$/.exec(found) ?? []
      return code === undefined
        ? found
        : `[\`${code}\`](/reference/errors.md#${code.toLowerCase()})`
    })
}
