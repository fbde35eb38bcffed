import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LogRecord } from '../log.ts'
import { Instruments } from './instruments.ts'
import { readTelemetrySettings } from './settings.ts'

const UNSUPPORTED = [
  { OTEL_TRACES_SAMPLER: 'xray' },
  { OTEL_TRACES_SAMPLER: 'jaeger_remote', OTEL_TRACES_SAMPLER_ARG: 'pollingIntervalMs=5000' },
  ...['10%', '2', '-1'].map((OTEL_TRACES_SAMPLER_ARG) => ({
    OTEL_TRACES_SAMPLER: 'parentbased_traceidratio',
    OTEL_TRACES_SAMPLER_ARG,
  })),
]

test('an unsupported value of an OTEL_ variable counts as unset, with one warning', async () => {
  for (const environment of UNSUPPORTED) {
    const lines: LogRecord[] = []

    await new Instruments({
      environment: { ...environment, HOLDFAST_LOG_OUTPUT: 'none' },
      onLog: (line) => lines.push(line),
    }).close()

    const { sampling } = readTelemetrySettings(environment, {
      defaultOutput: 'none',
      hasSdk: false,
    })
    assert.deepEqual(sampling, { ratio: 1, isParentBased: true })
    assert.deepEqual(
      lines.map(({ level }) => level),
      ['warn'],
    )
    assert.match(String(lines[0]?.fields['detail']), /^OTEL_TRACES_SAMPLER(_ARG)? must be/)
  }
})
