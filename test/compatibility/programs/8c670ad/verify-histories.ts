/** Records what clients see, writes it down in the forms of several tools, and asks whether it is linearizable. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  type AnyModel,
  type Budget,
  checkLinearizable,
  checkPart,
  combineParts,
  type EventType,
  type History,
  type HistoryChunks,
  HistoryError,
  type HistoryFormat,
  type HistoryOrigin,
  HistoryRecorder,
  type HistoryStream,
  historyFormats,
  type KeyValueInput,
  type KeyValueOutput,
  keyValueModel,
  type LibraryModel,
  type LinearizabilityOptions,
  type LinearizabilityResult,
  type Model,
  type ModelOptions,
  models,
  type OpenOperation,
  type Operation,
  type OperationOutcome,
  type ParseOptions,
  type Part,
  type PartResult,
  pairEvents,
  parseHistory,
  type RecordedHistory,
  type RecordedOperation,
  readEvents,
  readHistory,
  refused,
  type SplitHistory,
  splitHistory,
  streamHistory,
  toEvents,
  type Witness,
  type WitnessOperation,
  type WriteOptions,
  type WrittenHistory,
  writeHistory,
} from 'dure/verify'

/** What a check says, as a program would print it. */
function describe(result: LinearizabilityResult): string {
  switch (result.verdict) {
    case 'valid':
      return 'linearizable'
    case 'invalid': {
      const { blocked, conflict, drawing, isIrreducible }: Witness = result.witness
      const [first]: readonly WitnessOperation[] = conflict
      const isDrawn = drawing.includes(blocked.text) && result.summary !== ''
      return `no order for call ${blocked.call}, since call ${first?.call}; ${isIrreducible} ${isDrawn}`
    }
    default:
      return `not decided: key ${result.key}`
  }
}

// Clients of a store with versions.
const recorder = new HistoryRecorder<KeyValueInput, KeyValueOutput>()
const put: OpenOperation<KeyValueOutput> = recorder.start(1, { kind: 'put', key: 'a', value: '1' })
put.complete({ kind: 'written', version: 5 })
const late = recorder.start(2, { kind: 'put', key: 'a', value: '2', ifVersion: 5 })
recorder.start(3, { kind: 'delete', key: 'a' }).fail()
recorder.start(1, { kind: 'get', key: 'a' }).complete({ kind: 'value', value: '2', version: 9 })
late.unknown()
recorder
  .start(1, {
    kind: 'commit',
    comparisons: [{ key: 'a', version: 9 }],
    operations: [{ key: 'b', value: undefined }],
  })
  .complete({ kind: 'written', existed: [false] })
const seen: History<KeyValueInput, KeyValueOutput> = recorder.history()
const outcomes: readonly OperationOutcome[] = seen.map(({ outcome }) => outcome)
console.log(recorder.size, outcomes.join(), describe(checkLinearizable(seen, keyValueModel)))
recorder.start(2, { kind: 'get', key: 'a' }).complete({ kind: 'value', value: '1' })
const model: AnyModel<KeyValueInput, KeyValueOutput> = models.versionedKeyValue()
console.log(describe(checkLinearizable(recorder.history(), model)))

// The same as events: text in the forms of several tools, and back.
const recorded: RecordedHistory = toEvents(
  recorder.history(),
  ({ input, output }: Operation<KeyValueInput, KeyValueOutput>) => ({
    f: input.kind,
    value: input.kind === 'put' ? input.value : null,
    ...(output?.kind === 'value' && { answer: output.value ?? null }),
    ...(input.kind !== 'commit' && { key: input.key }),
  }),
)
const types: readonly EventType[] = recorded.events.map(({ type }) => type)
console.log(types.join())
const directory = mkdtempSync(join(tmpdir(), 'dure-histories-'))
const written: WrittenHistory = recorded
for (const format of ['dure', 'edn'] as const) {
  const options: WriteOptions = { format }
  const file = join(directory, `history.${format}`)
  writeFileSync(file, [...writeHistory(written, options)].join(''))
  const { origin, events }: { origin: HistoryOrigin; events: RecordedHistory['events'] } = readHistory(file)
  const stream: HistoryStream = readEvents(file)
  let count = 0
  for (const { process } of stream.events) if (process !== 'nemesis') count++
  console.log(format, origin, events.length, count, stream.format, stream.line > 1)
}
rmSync(directory, { recursive: true })
const formats: readonly HistoryFormat[] = historyFormats.map(({ name }) => name)
console.log(
  ['dure', 'edn', 'json', 'jepsen-log', 'porcupine', 'isolation'].every((name) =>
    formats.some((f) => f === name),
  ),
)

// Of other tools.
const edn = `
{:process 0, :type :invoke, :f :write, :value 1}
{:process 0, :type :ok, :f :write, :value 1}
{:process 1, :type :invoke, :f :cas, :value [1 2]}
{:process 1, :type :ok, :f :cas, :value [1 2]}
{:process 0, :type :invoke, :f :read, :value nil}
{:process 0, :type :ok, :f :read, :value 1}`
const parseOptions: ParseOptions = { format: 'edn', fileName: 'register.edn' }
const register = parseHistory(edn, parseOptions)
const operations: readonly RecordedOperation[] = pairEvents(register)
console.log(
  operations.map(({ f, value, answer, outcome }) => `${f} ${value} ${answer} ${outcome}`).join(', '),
)
const modelOptions: ModelOptions = { initial: null, nilRead: 'any', failedCas: 'ran' }
const casRegister = models.casRegister(modelOptions)
const budget: Budget = { steps: 1_000_000, memoryBytes: 64 << 20, isOver: () => false }
const options: LinearizabilityOptions = { budget, findAll: true }
console.log(casRegister.name, describe(checkLinearizable(register, casRegister, options)))

const chunks: HistoryChunks = [
  '{"process":0,"type":"invoke","f":"add","val',
  'ue":1}\n{"process":0,"type":"maybe"}',
]
try {
  for (const { f } of streamHistory(chunks, { format: 'json' }).events) console.log('read', f)
} catch (error) {
  if (!(error instanceof HistoryError)) throw error
  const { code, line, expected } = error
  console.log(
    code,
    'line',
    line,
    expected.includes('invoke'),
    error.in('adds.json').message.includes('adds.json'),
  )
}

/** Calls that follow one another: `write 1 1, read null 1`, each with what was asked and what was answered. */
function ask<State, Input, Output>(model: LibraryModel<State, Input, Output>, calls: string): void {
  const lines = calls.split(', ').flatMap((call) => {
    const [f, value, answer] = call.split(' ')
    const key = f === 'get' ? ',"key":"a"' : ''
    return [
      `{"process":0,"type":"invoke","f":"${f}","value":${value}${key}}`,
      `{"process":0,"type":"ok","f":"${f}","value":${answer}${key}}`,
    ]
  })
  console.log(`${model.name}:`, checkLinearizable(parseHistory(lines.join('\n')), model).verdict)
}
ask(models.register({ initial: 0 }), 'read null 3')
ask(models.multiRegister({ initial: 0 }), 'txn [["r","x",null]] [["r","x",3]]')
ask(models.lock({ holders: 'checked' }), 'acquire null null, acquire null null')
ask(models.fencedLock(), 'acquire null 7, release 7 7, acquire null 7')
ask(models.keyValue(), 'get null "x"')
ask(models.queue(), 'dequeue null 2')
ask(models.set(), 'read null [1]')
ask(models.counter(), 'add 1 1, read null 0')
ask(models.appendOnlyList(), 'append 1 1, append 2 2, read null [2,1]')
ask(models.register(), 'write 1 1, read null 1')

// An object of one's own: the greatest number that was put.
type Maximum = { readonly put: number; readonly what: string } | { readonly what: string }
const maximum: Model<number, Maximum, number> = {
  initial: 0,
  step: (state, input, output) => {
    if ('put' in input) return Math.max(state, input.put)
    return output === undefined || output === state ? state : refused
  },
  keysOf: ({ what }) => [what],
  observes: (input) => !('put' in input),
  stateKey: (state) => state,
  describe: (input, output) => ('put' in input ? `put ${input.put}` : `read → ${output}`),
  describeState: (state) => `at most ${state}`,
}
const numbers = new HistoryRecorder<Maximum, number>()
for (const what of ['heights', 'depths']) {
  numbers.start(1, { what, put: 3 }).complete(0)
  numbers.start(2, { what }).complete(what === 'heights' ? 3 : 2)
}
const split: SplitHistory<Maximum, number, typeof maximum> = splitHistory(numbers.history(), maximum)
const parts: readonly PartResult[] = split.parts.map((part: Part<Maximum, number>) =>
  checkPart(part, split.model, budget),
)
for (const part of parts)
  console.log(part.key, part.verdict, part.verdict === 'invalid' && part.witness.blocked.call)
console.log(describe(combineParts(parts)))
const spent = { steps: 0, memoryBytes: 0 }
console.log(describe(combineParts([{ verdict: 'unknown', key: 'hard', spent, reason: 'the time was over' }])))
