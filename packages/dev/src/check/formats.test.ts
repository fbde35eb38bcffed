import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../../../holdfast/src/base/errors/index.ts'
import { checkHistory, type HistoryFormat, readHistory } from './formats.ts'

function jepsen(...lines: readonly string[]): string {
  const tabbed = lines.map((each) =>
    each.replaceAll(' ', '\t').replace(/\[(\d)\t(\d)\]/, '[$1 $2]'),
  )
  return tabbed.map((each) => `INFO  jepsen.util - ${each}\n`).join('')
}

function line(fields: object): string {
  const good = { process: 'a', call: 2, return: 3, input: { f: 'read' }, output: 1 }
  return JSON.stringify({ ...good, ...fields })
}

function parseError(text: string, format: HistoryFormat): string {
  try {
    readHistory(text, format)
  } catch (error) {
    if (isHoldfastError(error, 'HF_HISTORY_INVALID')) return error.detail
    throw error
  }
  return 'the history was not rejected'
}

test('a Jepsen log is parsed into operations whose times are line numbers', () => {
  const text = jepsen(
    '3 :invoke :write 4',
    '1 :invoke :read nil',
    '3 :ok :write 4',
    '1 :ok :read 4',
  )

  assert.deepEqual(readHistory(text, 'jepsen-register'), {
    model: 'register',
    history: [
      {
        process: '3',
        invokedAt: 1,
        input: { f: 'write', value: 4 },
        completion: { at: 3, output: null },
      },
      { process: '1', invokedAt: 2, input: { f: 'read' }, completion: { at: 4, output: 4 } },
    ],
  })
})

test('in a Jepsen log, a failed cas completes, other failures are dropped, and :info is unknown', () => {
  const text = jepsen(
    '1 :invoke :cas [1 2]',
    '1 :fail :cas [1 2]',
    '2 :invoke :read nil',
    '2 :fail :read :timed-out',
    '3 :invoke :write 3',
    '3 :info :write :timed-out',
    '4 :invoke :write 4',
  )

  assert.deepEqual(readHistory(text, 'jepsen-register').history, [
    {
      process: '1',
      invokedAt: 1,
      input: { f: 'cas', expected: 1, value: 2 },
      completion: { at: 2, output: false },
    },
    { process: '3', invokedAt: 5, input: { f: 'write', value: 3 } },
    { process: '4', invokedAt: 7, input: { f: 'write', value: 4 } },
  ])
})

test('a cas that failed with an error is dropped from the history', () => {
  const text = jepsen('1 :invoke :cas [1 4]', '1 :fail :cas [1 4] :connection-refused')

  assert.deepEqual(readHistory(text, 'jepsen-register').history, [])
})

test('the newer log format and history.txt give the same history', () => {
  const events = ['0\t:invoke\t:read\tnil', ':nemesis\t:info\t:start\tnil', '0\t:ok\t:read\t3']
  const newer = events.map(
    (each) => `2020-01-02 03:04:05,678{GMT}\tINFO\t[jepsen worker 0] jepsen.util: ${each}`,
  )
  const otherLogger = '2020-01-02 03:04:05,678{GMT}\tINFO\t[main] jepsen.core: Worker 0 starting'

  for (const lines of [events, [otherLogger, ...newer]]) {
    const { history } = readHistory(lines.join('\n'), 'jepsen-register')
    assert.deepEqual(
      history.map(({ process, completion }) => [process, completion?.output]),
      [['0', 3]],
    )
  }
})

test('lines from other loggers and the nemesis are skipped, but a truncated line is rejected', () => {
  const good = jepsen('1 :invoke :read nil', '1 :ok :read nil')
  const otherLogger =
    'INFO  jepsen.core - hello\nINFO  jepsen.util - :nemesis\t:info\t:start\tnil\n\n'

  assert.equal(readHistory(otherLogger + good, 'jepsen-register').history.length, 1)
  assert.match(
    parseError(`${good}INFO  jepsen.util - 1\t:inv`, 'jepsen-register'),
    /^line 3 is not a valid event/,
  )
})

test('an invalid Jepsen log is rejected with the line number', () => {
  const cases: readonly (readonly [string, RegExp])[] = [
    [jepsen('1 :ok :read nil'), /^line 1: process 1 has a completion without an invocation$/],
    [
      jepsen('1 :invoke :read nil', '1 :ok :write 1'),
      /^line 2: process 1 completes 'write', but invoked 'read' on line 1$/,
    ],
    [
      jepsen('1 :invoke :read nil', '1 :invoke :read nil'),
      /^line 2: process 1 invokes an operation while/,
    ],
    [jepsen('1 :invoke :write x'), /^line 1: 'x' must be an integer or nil$/],
    [jepsen('1 :invoke :swap 1'), /^line 1: ':swap 1' is not a supported operation/],
  ]

  for (const [text, expected] of cases) assert.match(parseError(text, 'jepsen-register'), expected)
})

test('a key-value log is parsed into operations with keys', () => {
  const text = [
    '{:process 9, :type :invoke, :f :append, :key "0", :value "a \\"b\\""}',
    '{:process 2, :type :invoke, :f :get, :key "0", :value nil}',
    '{:process 2, :type :ok, :f :get, :key "0", :value ""}',
  ].join('\n')

  assert.deepEqual(readHistory(text, 'kv'), {
    model: 'kv',
    history: [
      { process: '9', invokedAt: 1, input: { f: 'append', key: '0', value: 'a "b"' } },
      {
        process: '2',
        invokedAt: 2,
        input: { f: 'get', key: '0' },
        completion: { at: 3, output: '' },
      },
    ],
  })
})

test('an invalid key-value log is rejected with the line number', () => {
  const invocation = '{:process 2, :type :invoke, :f :get, :key "0", :value nil}\n'

  assert.match(parseError('{:process 2}', 'kv'), /^line 1 is not a valid event/)
  assert.match(
    parseError(`${invocation}{:process 2, :type :ok, :f :get, :key "1", :value ""}`, 'kv'),
    /^line 2: .* key '1', but invoked it on '0'$/,
  )
  assert.match(
    parseError(`${invocation}{:process 2, :type :ok, :f :get, :key "0", :value nil}`, 'kv'),
    /^line 2: a get must return a string/,
  )
  assert.match(
    parseError('{:process 2, :type :invoke, :f :put, :key "0", :value nil}', 'kv'),
    /^line 1: put requires a string/,
  )
})

test('JSON lines are parsed into operations, which determine the model', () => {
  const registers = [
    '{"process":"a","call":0,"return":3,"input":{"f":"write","key":"x","value":1}}',
    '{"process":7,"call":1,"return":5,"input":{"f":"read","key":"x"},"output":1}',
    '{"process":"c","call":2,"return":null,"input":{"f":"cas","expected":null,"value":true}}',
  ].join('\n')
  const store = '{"process":"a","call":0.5,"return":3,"input":{"f":"get","key":"k"},"output":"v"}\n'

  assert.deepEqual(readHistory(registers, 'json'), {
    model: 'register',
    history: [
      {
        process: 'a',
        invokedAt: 0,
        input: { f: 'write', key: 'x', value: 1 },
        completion: { at: 3, output: null },
      },
      {
        process: '7',
        invokedAt: 1,
        input: { f: 'read', key: 'x' },
        completion: { at: 5, output: 1 },
      },
      { process: 'c', invokedAt: 2, input: { f: 'cas', expected: null, value: true } },
    ],
  })
  assert.deepEqual(readHistory(store, 'json'), {
    model: 'kv',
    history: [
      {
        process: 'a',
        invokedAt: 0.5,
        input: { f: 'get', key: 'k' },
        completion: { at: 3, output: 'v' },
      },
    ],
  })
})

test('an invalid JSON line is rejected with the line number and the field', () => {
  const cases: readonly (readonly [string, string])[] = [
    ['{"process"', 'line 1: the line must be a JSON object'],
    [line({ input: 3 }), 'line 1: input must be a JSON object'],
    [line({ call: '2' }), 'line 1: call must be a number'],
    [line({ return: 1 }), 'line 1: return (1) must not be earlier than call (2)'],
    [
      line({ output: undefined }),
      'line 1: a completed read must have an output; use null for an empty register',
    ],
    [line({ output: [1] }), 'line 1: output must be a string, number, boolean or null'],
    [line({ input: { f: 'write' } }), 'line 1: input.value is required'],
    [
      line({ input: { f: 'cas', expected: 1, value: 2 } }),
      'line 1: the output of a cas must be true or false',
    ],
    [line({ input: { f: 'get' } }), 'line 1: key must be a string'],
    [
      line({ input: { f: 'push' } }),
      'line 1: input.f must be one of read, write, cas, get, put, append',
    ],
    [
      `${line({})}\n${line({ input: { f: 'get', key: 'k' }, output: '' })}`,
      'line 2: a history cannot mix read, write and cas with get, put and append',
    ],
  ]

  for (const [text, expected] of cases) assert.equal(parseError(text, 'json'), expected)
})

test('the same run gives the same result as JSON and as a Jepsen log', () => {
  const log = jepsen(
    '1 :invoke :write 1',
    '1 :ok :write 1',
    '2 :invoke :read nil',
    '2 :ok :read nil',
  )
  const json = [
    '{"process":"1","call":1,"return":2,"input":{"f":"write","value":1}}',
    '{"process":"2","call":3,"return":4,"input":{"f":"read"},"output":null}',
  ].join('\n')

  assert.deepEqual(
    checkHistory(readHistory(log, 'jepsen-register')),
    checkHistory(readHistory(json, 'json')),
  )
})

test('a number that would lose precision is rejected', () => {
  const unsafeInteger = '9007199254740993'
  const json = line({ output: 1 }).replace('"output":1', `"output":${unsafeInteger}`)
  const late = line({}).replace('"call":2', `"call":${unsafeInteger}`)

  assert.match(parseError(json, 'json'), /^line 1: output exceeds 2\^53/)
  assert.match(parseError(late, 'json'), /^line 1: call exceeds 2\^53/)
  assert.match(
    parseError(line({}).replace('"output":1', '"output":1e999'), 'json'),
    /exceeds 2\^53/,
  )
  assert.match(
    parseError(jepsen(`1 :invoke :write ${unsafeInteger}`), 'jepsen-register'),
    /line 1: 9007199254740993 exceeds 2\^53/,
  )
})

test('a jepsen.util line in an unknown layout is rejected rather than skipped', () => {
  for (const layout of ['INFO  jepsen.util 1 :invoke :read nil', 'INFO  [w] jepsen.util - 1 :ok']) {
    assert.match(parseError(layout, 'jepsen-register'), /^line 1 is not a valid event/)
  }
})

test('an output without a return is rejected, so a misspelled field cannot hide a completion', () => {
  assert.match(
    parseError(line({ return: undefined }), 'json'),
    /output is set, but return is missing/,
  )
})

test('line length is limited, and trailing empty lines do not count toward the line limit', () => {
  assert.match(parseError('x'.repeat(1_000_001), 'kv'), /^line 1 is longer than 1000000 characters/)
  assert.deepEqual(readHistory('\n'.repeat(2_000_000), 'kv').history, [])
})
