/** Which consistency model the transactions of a store keep to, by histories of lists, registers and sessions. */
import {
  type CommitOrder,
  type ConsistencyModel,
  checkIsolation,
  checkTransactions,
  consistencyModels,
  type IsolationHistory,
  type IsolationLevel,
  type IsolationOptions,
  type IsolationResult,
  isolationHistoryOf,
  isolationLevels,
  type ModelStanding,
  modelStanding,
  parseHistory,
  readIsolationHistory,
  readTransactions,
  type StrongestIsolation,
  strongestIsolation,
  type Transaction,
  type TransactionAnomaly,
  type TransactionsOptions,
  type TransactionsResult,
} from 'dure/verify'

// Two transactions that each miss what the other appends.
const writeSkew = parseHistory(`
{"process":0,"type":"invoke","f":"txn","value":[["r","x",null],["append","y",1]]}
{"process":1,"type":"invoke","f":"txn","value":[["r","y",null],["append","x",1]]}
{"process":0,"type":"ok","f":"txn","value":[["r","x",[]],["append","y",1]]}
{"process":1,"type":"ok","f":"txn","value":[["r","y",[]],["append","x",1]]}
{"process":2,"type":"invoke","f":"txn","value":[["r","x",null],["r","y",null]]}
{"process":2,"type":"ok","f":"txn","value":[["r","x",[1]],["r","y",[1]]]}`)

const [first]: readonly Transaction[] = readTransactions(writeSkew)
for (const { kind, key, value } of first?.operations ?? []) console.log(kind, key, value)

for (const consistency of ['serializable', 'snapshot-isolation'] as const) {
  const options: TransactionsOptions = {
    workload: 'list-append',
    consistency,
    examplesMax: 1,
    budget: { steps: 1_000_000 },
  }
  const result: TransactionsResult = checkTransactions(writeSkew, options)
  const { verdict, anomalies, notes, counts, cycles, transactions } = result
  console.log(
    consistency satisfies ConsistencyModel,
    verdict,
    result.consistency,
    cycles.length,
    transactions.length,
  )
  const worst: TransactionAnomaly | undefined = anomalies[0] ?? notes[0]
  if (worst !== undefined)
    console.log(worst.name, counts.get(worst.name), worst.transactions.join(), worst.rulesOut.join())
  const { strongestPossible, weakestViolated }: ModelStanding = result.models
  console.log(
    'at most',
    strongestPossible.includes('snapshot-isolation'),
    weakestViolated.includes('repeatable-read'),
  )
}

const dirtyRead = parseHistory(`
{"process":0,"type":"invoke","f":"txn","value":[["w","x",1]]}
{"process":1,"type":"invoke","f":"txn","value":[["r","x",null]]}
{"process":1,"type":"ok","f":"txn","value":[["r","x",1]]}
{"process":0,"type":"fail","f":"txn","value":[["w","x",1]]}`)
const registers: TransactionsOptions = {
  workload: 'rw-register',
  consistency: 'read-committed',
  initialState: true,
  linearizableKeys: false,
  sequentialKeys: false,
  writesFollowReads: true,
}
const { verdict, anomalies } = checkTransactions(dirtyRead, registers)
console.log('registers:', verdict, anomalies.map(({ name }) => name).join())

const standing = modelStanding(['snapshot-isolation'], (model) => model !== 'linearizable')
console.log(
  'without snapshot isolation:',
  standing.violated.includes('serializable'),
  standing.violated.includes('causal'),
)
console.log(consistencyModels.indexOf('read-committed') < consistencyModels.indexOf('serializable'))

// Two readers that see two writes in opposite orders, as AWDIT writes it.
const longFork = `w 0 0
w 1 0
=====
w 0 1
-----
r 0 1
r 1 0
=====
w 1 1
-----
r 1 1
r 0 0
`
const history: IsolationHistory = readIsolationHistory([longFork])
console.log(history.sessions, history.transactions, history.operations, history.keys, history.problems.length)
const { strongest, results }: StrongestIsolation = strongestIsolation(history, {
  budget: { steps: 1_000_000 },
})
console.log('it is', strongest, results.map(({ level, verdict }) => `${level} ${verdict}`).join())

const isAtLeast = (level: IsolationLevel, asked: IsolationLevel): boolean =>
  isolationLevels.indexOf(level) >= isolationLevels.indexOf(asked)
console.log(strongest !== undefined && isAtLeast(strongest, 'read-atomic'))
const causal: IsolationOptions = { consistency: 'causal', budget: { memoryBytes: 64 << 20 } }
const result: IsolationResult = checkIsolation(history, causal)
const order: CommitOrder | undefined = result.order
console.log(result.verdict, result.model, order?.transactions.length, order?.events.length)
const skew = parseHistory(`
{"process":0,"type":"invoke","f":"txn","value":[["w","x",1],["w","y",1]]}
{"process":0,"type":"ok","f":"txn","value":[["w","x",1],["w","y",1]]}
{"process":1,"type":"invoke","f":"txn","value":[["r","x",null],["r","y",null]]}
{"process":1,"type":"ok","f":"txn","value":[["r","x",1],["r","y",null]]}`)
console.log('half a write:', checkIsolation(isolationHistoryOf(skew), { consistency: 'read-atomic' }).verdict)
