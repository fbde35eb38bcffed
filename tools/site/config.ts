/**
 * The VitePress configuration. Set `SITE_BASE`, such as `/holdfast/`, to host the site below a path.
 */
import { resolve } from 'node:path'
import { type DefaultTheme, defineConfig, type MarkdownOptions } from 'vitepress'
import { createSidebar } from './sidebar.ts'

const base = process.env['SITE_BASE'] ?? '/'

const markdown: MarkdownOptions = {
  theme: { light: 'github-light-default', dark: 'github-dark-default' },
  // The same anchors as on GitHub, so that a link works in both places.
  anchor: {
    slugify: (heading) =>
      heading
        .toLowerCase()
        .replaceAll(/[^\p{L}\p{N} _-]/gu, '')
        .replaceAll(' ', '-'),
  },
  attrs: { allowedAttributes: ['id'] },
  config({ renderer: { rules } }) {
    // Vue would evaluate `{{ }}` in inline code.
    const render = rules.code_inline
    rules.code_inline = (...args) => render?.(...args).replace('<code', '<code v-pre') ?? ''
  },
}

// These functions are sent to the browser as source text, so they cannot use anything outside them.
const search: DefaultTheme.LocalSearchOptions = {
  detailedView: true,
  _render: (text, env, md) =>
    /^(adr\/0|source\/(?!examples\/\w+\/index)|reference\/api\.md|design\/mutants)/.test(
      env.relativePath,
    )
      ? ''
      : md.render(text, env),
  miniSearch: {
    options: {
      // Singular and plural are one term, so that "retry" finds "Retries".
      processTerm: (term) =>
        term
          .toLowerCase()
          .replace(/(?<=..)ies$/, 'y')
          .replace(/(?<=..[^s])s$/, ''),
    },
    searchOptions: {
      combineWith: 'AND',
      fuzzy: (term) => (term.length > 5 ? 0.2 : false),
      boost: { title: 6, titles: 2, text: 1 },
      // A guide is a better first result than a reference entry, and its top better than its middle.
      boostDocument: (id: string, _term, fields) => {
        const isTop = Object(fields).titles.length === 0
        return (
          (/\/(reference|failures|design|source|contributing)\//.test(id) ? 0.4 : 1) *
          (isTop ? 1.5 : 1)
        )
      },
    },
  },
}

export const config = defineConfig({
  title: 'Holdfast',
  description: 'A TypeScript library for backends that must not lose work or do it twice.',
  base,
  outDir: resolve('dist/site'),
  head: [['link', { rel: 'icon', href: `${base}icon.svg` }]],
  metaChunk: true,
  markdown,
  vite: { build: { chunkSizeWarningLimit: 4_000, reportCompressedSize: false } },
  themeConfig: {
    logo: '/icon.svg',
    nav: [
      { text: 'Library', link: '/library/', activeMatch: '^/library/' },
      { text: 'Sweep', link: '/sweep/', activeMatch: '^/sweep/' },
      { text: 'Services', link: '/services/', activeMatch: '^/services/' },
      { text: 'Failures', link: '/failures/', activeMatch: '^/failures/' },
      { text: 'Reference', link: '/reference/api', activeMatch: '^/reference/' },
      { text: 'Examples', link: '/source/examples/payouts/', activeMatch: '^/source/examples/' },
      { text: 'Internals', link: '/adr/', activeMatch: '^/(adr|design)/' },
    ],
    sidebar: createSidebar(),
    search: { provider: 'local', options: search },
  },
})
