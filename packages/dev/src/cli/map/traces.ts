/**
 * Implements `holdfast map --from-otlp FILE`, which maps any system from its exported OpenTelemetry
 * traces.
 */
import { readFile, stat } from 'node:fs/promises'
import { HoldfastError, print, printJson, writeOutputFile } from 'holdfast/internal'
import {
  type Paint,
  readOtlp,
  type TraceMap,
  buildTraceMap,
  renderTraceSvg,
  renderTraceText,
} from '../../map/index.ts'

/** The file is parsed all at once, which takes several times its size in memory. */
const BYTES_MAX = 256 * 1_048_576

/** Prints the map derived from the traces in a file. */
export async function printTraces(
  file: string,
  { json, svg }: { readonly json?: boolean; readonly svg?: string },
  paint: Paint,
): Promise<void> {
  const map = await loadTraceMap(file)
  if (svg !== undefined) await writeOutputFile(svg, renderTraceSvg(map))
  if (json) return printJson(map)
  if (svg !== undefined) return print(svg)
  for (const line of renderTraceText(map, paint)) print(line)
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
