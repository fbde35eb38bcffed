/**
 * Refuses the database drivers that the test kit cannot redirect. They open their sockets in native code, so a test
 * would write to the real database.
 */
import { HoldfastError } from 'holdfast/internal'

const DRIVERS = [
  { file: /[\\/]libpq[\\/].*\.node$/, name: '`pg-native`', fix: 'Use `pg` without `native`' },
  {
    file: /query_engine[^\\/]*\.node$/,
    name: "Prisma's Rust engine",
    fix: 'Give Prisma its `pg` adapter, and use Prisma 7 or `engineType = "client"`',
  },
]

let runningKits = 0
let isWatching = false

/**
 * Checks the addons that are loaded, and each further one until the returned function is called.
 *
 * @throws HF_CONFIG_INVALID
 */
export function refuseNativeDrivers(): () => void {
  for (const file of listLoadedLibraries()) assertNoDriver(file)
  runningKits += 1
  if (!isWatching) watchAddons()
  return () => {
    runningKits -= 1
  }
}

/** The wrapper stays, because the simulator may wrap it in turn. */
function watchAddons(): void {
  isWatching = true
  const load = process.dlopen.bind(process)
  process.dlopen = (module, file, ...rest) => {
    if (runningKits > 0) assertNoDriver(file)
    load(module, file, ...rest)
  }
}

function listLoadedLibraries(): readonly string[] {
  // The types of Node.js lack this setting.
  const report: NodeJS.ProcessReport & { excludeNetwork?: boolean | undefined } = process.report
  const { excludeNetwork } = report
  // The report would otherwise look up the name of each socket's address.
  report.excludeNetwork = true
  try {
    // The format of the report has this member.
    return (report.getReport() as { sharedObjects: string[] }).sharedObjects
  } finally {
    report.excludeNetwork = excludeNetwork
  }
}

function assertNoDriver(file: string): void {
  const driver = DRIVERS.find((each) => each.file.test(file))
  if (driver === undefined) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `the test kit cannot redirect ${driver.name}, which would reach your real database`,
    fix: `${driver.fix}.`,
  })
}
