/**
 * `npm run api`: writes an API report for each public entry point to `packages/NAME/api`.
 *
 * The reports are committed, so that a change to the public API shows in review. With `--check`, nothing is
 * written and the exit code is 1 if a report is out of date. Both modes read `dist`, so build first.
 */
import { mkdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { Extractor, ExtractorConfig, ExtractorLogLevel } from '@microsoft/api-extractor'

/** Entry points that only the two packages themselves use. */
const PRIVATE_ENTRY_POINTS = new Set(['./internal', './cli'])

interface Manifest {
  readonly exports: Readonly<Record<string, string | { readonly types: string }>>
}

const isCheck = process.argv.includes('--check')

/** Updates or checks one report. Returns false if the check or the analysis failed. */
function processReport(folder: string, name: string, declarationFile: string): boolean {
  const reportFolder = join(folder, 'api')
  mkdirSync(reportFolder, { recursive: true })
  const silent = { default: { logLevel: ExtractorLogLevel.None } }
  const config = ExtractorConfig.prepare({
    configObjectFullPath: undefined,
    packageJsonFullPath: join(folder, 'package.json'),
    configObject: {
      projectFolder: folder,
      mainEntryPointFilePath: declarationFile,
      newlineKind: 'lf',
      compiler: {
        overrideTsconfig: {
          compilerOptions: {
            module: 'nodenext',
            strict: true,
            skipLibCheck: true,
            types: ['node'],
          },
          files: [declarationFile],
        },
      },
      apiReport: {
        enabled: true,
        reportFileName: name,
        reportFolder,
        reportTempFolder: resolve('.holdfast', 'api'),
        // A type that appears in a public signature is part of the API, even if it is not exported by name.
        // The adapters' reports leave those types out, because they would repeat the main reports.
        includeForgottenExports: !declarationFile.includes('adapters'),
      },
      messages: { extractorMessageReporting: silent, tsdocMessageReporting: silent },
    },
  })
  return Extractor.invoke(config, {
    localBuild: !isCheck,
    printApiReportDiff: isCheck,
    messageCallback(message) {
      if (message.logLevel === ExtractorLogLevel.Info) message.handled = true
    },
  }).succeeded
}

for (const folder of [resolve('packages/holdfast'), resolve('packages/dev')]) {
  const manifest: Manifest = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
  for (const [subpath, target] of Object.entries(manifest.exports)) {
    if (typeof target === 'string' || PRIVATE_ENTRY_POINTS.has(subpath)) continue
    const name = subpath === '.' ? 'index' : subpath.slice('./'.length)
    if (!processReport(folder, name, join(folder, target.types))) process.exitCode = 1
  }
}
if (isCheck && process.exitCode === 1)
  console.error('The public API has changed. Run `npm run api` and commit the reports.')
