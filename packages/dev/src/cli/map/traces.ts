/**
 * Implements `holdfast map --from-otlp FILE`, which maps any system from its exported OpenTelemetry
 * traces.
 */
import { readFile, stat } from 'node:fs/promises'
import { HoldfastError, printJson } from 'holdfast/internal'
import { readOtlp, type TraceMap, buildTraceMap } from '../../map/index.ts'

/** The file is parsed all at once, which takes several times its size in memory. */
const BYTES_MAX = 256 * 1_048_576

/** Prints the map derived from the traces in a file, as JSON. */
export async function printTraces(file: string): Promise<void> {
  printJson(await loadTraceMap(file))
}

async function loadTraceMap(file: string): Promise<TraceMap> {
  const { size } = await stat(file).catch(throwUnreadable(file))
  if (size > BYTES_MAX) {
    throw new HoldfastError('HF_USAGE', {
      detail: `${file} is ${size} bytes, which exceeds the limit of ${BYTES_MAX}`,
      fix: 'Export a shorter time range.',
    })
  }
  const text = await readFile(file, 'utf8').catch(throwUnreadable(file))
  return buildTraceMap(readOtlp(text, file))
}

function throwUnreadable(file: string): (cause: unknown) => never {
  return (cause) => {
    throw new HoldfastError('HF_USAGE', {
      detail: `${file} cannot be read`,
      fix: "Pass a JSON file written by the OpenTelemetry Collector's file exporter.",
      cause,
    })
  }
}
