import { checkOptions } from '../../../foundation/check-names.ts'
import { DureError } from '../../../foundation/errors.ts'
import { type AnomalyName, modelsRuledOutBy } from '../consistency/anomaly-name.ts'
import {
  type ConsistencyModel,
  isRefutedOnly,
  modelScope,
  modelTitle,
  parseConsistencyModel,
} from '../consistency/consistency-model.ts'
import {
  describeStanding,
  impliedModels,
  isViolated,
  listed,
  type ModelStanding,
  modelStanding,
} from '../consistency/model-standing.ts'
import type { RecordedHistory } from '../history/recorded-history.ts'
import { hasAnswersAlone, readAnswers, readTransactions, type Transaction } from '../history/transaction.ts'
import { withLineNumbers } from '../history/with-line-numbers.ts'
import type { Budget } from '../verdict/budget.ts'
import type { Anomaly, CheckResult, Verdict } from '../verdict/verdict.ts'
import type { Cycle } from './cycles/cycle.ts'
import { drawTransactions, explainCycle } from './cycles/explain-cycle.ts'
import { findCycles } from './cycles/find-cycles.ts'
import { type Decided, decideRegisters, type Refutation } from './decide/decide-registers.ts'
import { Effort } from './effort.ts'
import { findComponents } from './graph/components.ts'
import { RW_PREDICATE } from './graph/edge-kind.ts'
import type { Graph } from './graph/graph.ts'
import { addProcessOrder, addRealTimeOrder } from './graph/orders.ts'
import type { Finding } from './inference/findings.ts'
import type { Inference, SupposedOrder } from './inference/inference.ts'
import { inferListAppend } from './inference/list-append.ts'
import { inferRegisters, type RegisterOptions } from './inference/register.ts'

export interface TransactionsOptions extends RegisterOptions {
  /** `list-append`: elements are appended to lists and lists are read. `rw-register`: values are written and read. */
  readonly workload: TransactionsWorkload
  /** The claimed consistency model, by name or alias (default `serializable`). */
  readonly consistency?: ConsistencyModel | (string & {})
  /** Limits the search steps and the memory of the check. */
  readonly budget?: Budget
  /** How many anomalies of each kind to explain (default 8). */
  readonly examplesMax?: number
  /**
   * Anti-dependencies of predicate reads (a writer changed what a reader's query matches), supplied by the caller as
   * pairs of transaction indexes.
   */
  readonly predicateReads?: readonly { readonly reader: number; readonly writer: number }[]
}

export type TransactionsWorkload = 'list-append' | 'rw-register'

export interface TransactionsResult extends CheckResult {
  /** The requested consistency model. */
  readonly consistency: ConsistencyModel
  readonly anomalies: readonly TransactionAnomaly[]
  /** Anomalies that the requested model allows. */
  readonly notes: readonly TransactionAnomaly[]
  /** The number of occurrences of each anomaly. For dependency cycles, only the reported examples are counted. */
  readonly counts: ReadonlyMap<AnomalyName, number>
  /**
   * Which consistency models the history violates, and which it may satisfy. `strongestPossible` holds the strongest
   * models that were checked and not contradicted.
   */
  readonly models: ModelStanding
  /** Every cycle that was found, as data. */
  readonly cycles: readonly Cycle[]
  /** All transactions. The `from` and `to` of each cycle edge are indexes into this array. */
  readonly transactions: readonly Transaction[]
}

export interface TransactionAnomaly extends Anomaly {
  readonly name: AnomalyName
  /** The weakest models that the anomaly rules out. All stronger models are ruled out too. */
  readonly rulesOut: readonly ConsistencyModel[]
  /** The transactions that are called T1, T2 … in the explanation. */
  readonly transactions: readonly number[]
}

/**
 * Checks whether a history of transactions is possible under the claimed consistency model, by inferring the
 * order of transactions from their values (Kingsbury and Alvaro, "Elle", VLDB 2020).
 *
 * ```ts
 * const result = checkTransactions(history, { workload: 'list-append', consistency: 'snapshot-isolation' })
 * if (result.verdict === 'invalid') console.error(result.summary, result.anomalies[0]?.explanation)
 * ```
 *
 * `invalid` is a proof. `valid` means that nothing recorded contradicts the model. The cost is linear in the
 * history, except for the search for short cycles if there are any. A budget step is one edge, node or read
 * value examined.
 */
export function checkTransactions(
  history: RecordedHistory,
  options: TransactionsOptions,
): TransactionsResult {
  checkOptions('checkTransactions', options, {
    workload: 'string',
    consistency: 'string',
    budget: 'object',
    examplesMax: 'number',
    predicateReads: 'object',
    initial: true,
    initialState: 'boolean',
    writesFollowReads: 'boolean',
    sequentialKeys: 'boolean',
    linearizableKeys: 'boolean',
  })
  const model = parseConsistencyModel(options.consistency ?? 'serializable')
  const scope = modelScope(model)
  if ((scope === 'real-time' || scope === 'object') && history.origin === 'isolation') {
    throw new DureError(
      'invalid',
      `${modelTitle(model)} requires real-time order, which a history of the form "isolation" lacks: check for ` +
        'strong-session-serializable or a weaker model',
    )
  }
  const isUnordered = hasAnswersAlone(history)
  if (isUnordered && (scope !== 'transactions' || options.sequentialKeys || options.linearizableKeys)) {
    throw new DureError(
      'invalid',
      `${scope === 'transactions' ? 'What is said of the keys' : modelTitle(model)} requires the order of the calls, and ` +
        'this history has only completions: record invocations too, or check for serializable or a weaker model',
    )
  }
  const effort = new Effort(options.budget)
  const hasTime = history.origin !== 'isolation' && !isUnordered
  return withLineNumbers(history, () => {
    const transactions = isUnordered ? readAnswers(history) : readTransactions(history)
    return new Check(transactions, model, hasTime, options, effort).run()
  })
}

/**
 * Limits the extra check that guesses an order for each key's versions: it may take `SUPPOSED_STEPS` search steps, plus
 * `SUPPOSED_SHARE` times the steps that the checker has already spent.
 */
const SUPPOSED_STEPS = 100_000
const SUPPOSED_SHARE = 4

interface Found {
  readonly findings: readonly Finding[]
  readonly cycles: readonly Cycle[]
  /**
   * The inferred dependencies between transactions. Undefined if the checker's budget ran out before inference
   * finished.
   */
  readonly inference?: Inference
}

class Check {
  readonly #transactions: readonly Transaction[]
  readonly #model: ConsistencyModel
  readonly #hasTime: boolean
  readonly #options: TransactionsOptions
  readonly #effort: Effort
  readonly #examplesMax: number

  constructor(
    transactions: readonly Transaction[],
    model: ConsistencyModel,
    hasTime: boolean,
    options: TransactionsOptions,
    effort: Effort,
  ) {
    this.#transactions = transactions
    this.#model = model
    this.#hasTime = hasTime
    this.#options = options
    this.#effort = effort
    this.#examplesMax = Math.max(1, options.examplesMax ?? 8)
  }

  run(): TransactionsResult {
    const found = this.#find(this.#effort)
    return this.#result(found, this.#decide(found))
  }

  /**
   * Infers the dependency graph and finds its anomalies. `supposed` can add the edges of a guessed order of each key's
   * versions.
   */
  #find(effort: Effort, supposed: SupposedOrder = {}): Found {
    const inference = this.#infer(effort, supposed)
    if (inference === undefined) return { findings: [], cycles: [] }
    const { findings, graph: builder } = inference
    const scope = modelScope(this.#model)
    const realTime = scope === 'real-time' || scope === 'object'
    const process = realTime || scope === 'session'
    for (const { reader, writer } of this.#options.predicateReads ?? [])
      builder.add(reader, writer, RW_PREDICATE)
    if (process) addProcessOrder(builder, this.#transactions)
    if (realTime) addRealTimeOrder(builder, this.#transactions)
    // Charges the memory budget for the compressed graph, the collected edges, and the per-node state of the search for
    // strongly connected components.
    if (!effort.hold(builder.memoryBytes * 2 + builder.nodes * 24))
      return { findings: findings.kept, cycles: [], inference }
    const cycles = findCycles(
      this.#complete(inference, builder.build(), effort),
      {
        transactions: this.#transactions.length,
        isUnknown: (transaction) => this.#transactions[transaction]!.outcome === 'unknown',
        operationsOf: (transaction) => this.#transactions[transaction]!.operations,
        reasonFor: inference.reasonFor,
        process,
        realTime,
        examplesMax: this.#examplesMax,
        ruledOut: findings.kept.flatMap(({ name }) => modelsRuledOutBy(name)),
        claimed: this.#model,
      },
      effort,
    )
    return { findings: findings.kept, cycles, inference }
  }

  /**
   * Tries to confirm consistency models with further checks. This is needed when some dependencies could not be
   * inferred, because finding no cycle then proves nothing. Returns undefined if no further check is needed, or the
   * budget is spent.
   */
  #decide(found: Found): Decided | undefined {
    if (this.#effort.isOver || found.inference === undefined) return undefined
    return this.#options.workload === 'rw-register' ? this.#decideRegisters(found) : this.#decideLists(found)
  }

  /**
   * Determines which consistency models a list-append history satisfies. If there is no dependency cycle, the
   * transactions have a serial order. Otherwise, a weaker model holds if the unread appends can be ordered without
   * creating a cycle that the model forbids. Read uncommitted is left unconfirmed if the reads may show appends that
   * were later rolled back.
   */
  #decideLists(found: Found): Decided | undefined {
    const { cycles, inference } = found
    const isUncertain = cycles.length > 0 && !inference!.isOrderKnown
    const isUndone =
      inference!.findings.counts.has('incompatible-order') ||
      cycles.some(({ name, rulesOut }) => name.startsWith('G0') && !rulesOut.some(isOfUncommitted))
    if (!isUncertain && !isUndone) return undefined
    const held = isUncertain ? this.#heldByReturns() : this.#possible(ruledOutBy(found))
    return {
      satisfied: withImplied(isUndone ? held.filter((model) => !isOfUncommitted(model)) : held),
      refutations: [],
      isSpent: false,
    }
  }

  /** Searches for an order of all transactions, because reads do not reveal a register's version order. */
  #decideRegisters(found: Found): Decided {
    const { initial = null, initialState = true, predicateReads = [] } = this.#options
    return decideRegisters(
      this.#transactions,
      {
        asked: this.#model,
        ruledOut: ruledOutBy(found),
        initial,
        initialState,
        hasTime: this.#hasTime,
        hasPredicates: predicateReads.length > 0,
        holdsByReturns: () => withImplied(this.#heldByReturns()).has(this.#model),
      },
      this.#effort,
    )
  }

  /**
   * Returns the strongest consistency models that hold on the assumption that each key's versions were written in the
   * order in which their transactions returned. That assumption determines every dependency.
   */
  #heldByReturns(): readonly ConsistencyModel[] {
    const effort = new Effort(this.#effort.rest(SUPPOSED_STEPS + SUPPOSED_SHARE * this.#effort.spent.steps))
    const ruledOut = ruledOutBy(this.#find(effort, { supposesReturnOrder: true }))
    this.#effort.note(effort.spent)
    if (effort.isOver) return []
    return this.#possible(ruledOut)
  }

  #possible(ruledOut: readonly ConsistencyModel[]): readonly ConsistencyModel[] {
    return modelStanding(ruledOut, (model) => this.#isExamined(model, undefined)).strongestPossible
  }

  /**
   * Adds an anti-dependency edge from each reader to the later appends that it did not see. These edges only help to
   * classify existing cycles, so the work is skipped in the common case of a graph without cycles.
   */
  #complete({ graph: builder, linkMissed }: Inference, graph: Graph, effort: Effort): Graph {
    if (linkMissed === undefined) return graph
    const components = findComponents(graph, 255, effort)
    if (components === undefined || components.length === 0) return graph
    const isMember = new Uint8Array(graph.nodes)
    for (const component of components) for (const node of component) isMember[node] = 1
    linkMissed(isMember)
    return effort.hold(builder.memoryBytes) ? builder.build() : graph
  }

  #infer(effort: Effort, supposed: SupposedOrder): Inference | undefined {
    switch (this.#options.workload) {
      case 'list-append':
        return inferListAppend(this.#transactions, this.#examplesMax, effort, supposed)
      case 'rw-register':
        return inferRegisters(
          this.#transactions,
          { ...this.#options, ...supposed },
          this.#examplesMax,
          effort,
        )
    }
  }

  #result({ findings, cycles, inference }: Found, decided: Decided | undefined): TransactionsResult {
    const all = [
      ...findings.map((finding) => this.#direct(finding)),
      ...cycles.map((cycle) => this.#cyclic(cycle, inference!)),
      ...(decided?.refutations ?? []).map((refutation) => this.#orderless(refutation)),
    ]
    const severities = new Map(all.map(({ name }) => [name, severity(name)]))
    all.sort((left, right) => severities.get(left.name)! - severities.get(right.name)!)
    const violates = ({ rulesOut }: TransactionAnomaly): boolean => isViolated(this.#model, rulesOut)
    const anomalies = all.filter(violates)
    const counts = new Map<AnomalyName, number>(inference?.findings.counts)
    for (const { name } of cycles) counts.set(name, (counts.get(name) ?? 0) + 1)
    const models = modelStanding(
      all.flatMap(({ rulesOut }) => rulesOut),
      (model) => this.#isExamined(model, decided),
    )
    const isAnswered = this.#transactions.some(
      ({ outcome, operations }) => outcome === 'ok' && operations.length > 0,
    )
    const isKnown = isAnswered && this.#isPossible(models)
    const verdict = anomalies.length > 0 ? 'invalid' : isKnown ? 'valid' : 'unknown'
    return {
      verdict,
      summary:
        isAnswered || verdict === 'invalid'
          ? this.#summary(verdict, anomalies, counts, models, decided)
          : 'The transactions cannot be checked: none committed a step.',
      anomalies,
      spent: this.#effort.spent,
      consistency: this.#model,
      notes: all.filter((anomaly) => !violates(anomaly)),
      counts,
      models,
      cycles,
      transactions: this.#transactions,
    }
  }

  /**
   * Whether this check is able to confirm that the consistency model holds, given its budget and the ordering
   * information in the history.
   */
  #isExamined(model: ConsistencyModel, decided: Decided | undefined): boolean {
    if (this.#effort.isOver) return false
    if (decided === undefined ? isRefutedOnly(model) : !decided.satisfied.has(model)) return false
    const asked = modelScope(this.#model)
    switch (modelScope(model)) {
      case 'transactions':
        return true
      case 'session':
        return asked !== 'transactions'
      case 'real-time':
        return asked === 'real-time' || asked === 'object'
      case 'object':
        return false
    }
  }

  /**
   * Whether the history may satisfy the requested consistency model, because that model or a stronger one passed its
   * check. Stronger models count because some models have no check that can confirm them.
   */
  #isPossible({ strongestPossible }: ModelStanding): boolean {
    return strongestPossible.some((model) => model === this.#model || impliedModels(model).has(this.#model))
  }

  #summary(
    verdict: Verdict,
    anomalies: readonly TransactionAnomaly[],
    counts: ReadonlyMap<AnomalyName, number>,
    models: ModelStanding,
    decided: Decided | undefined,
  ): string {
    const title = modelTitle(this.#model)
    if (verdict === 'unknown') {
      const known = models.strongestPossible.length > 0 ? ` It ${describeStanding(models)}.` : ''
      return `Whether the history satisfies ${title} is not known: ${this.#whyUnknown(decided)}.${known}`
    }
    const names = [...new Set(anomalies.map(({ name }) => name))]
    const found = listed(
      names.map((name) => `${name}${(counts.get(name) ?? 1) > 1 ? ` (${counts.get(name)})` : ''}`),
    )
    return verdict === 'valid'
      ? `Nothing contradicts ${title}: the history ${describeStanding(models)}.`
      : `The history does not satisfy ${title}: ${found}. It ${describeStanding(models)}.`
  }

  #whyUnknown(decided: Decided | undefined): string {
    if (this.#effort.isOver || decided?.isSpent === true)
      return `the budget was spent after ${this.#effort.spent.steps} steps`
    if (decided !== undefined && this.#options.workload === 'list-append' && !isRefutedOnly(this.#model))
      return 'it depends on an order of elements that no read shows'
    return 'not all anomalies that it forbids are checked here, and a stronger model is violated'
  }

  #direct({ name, transactions, explanation }: Finding): TransactionAnomaly {
    const who = transactions
      .map((each, at) => `T${at + 1} is event ${this.#transactions[each]!.call}`)
      .join(', ')
    return {
      name,
      explanation: `${explanation} ${who}.`,
      drawing: drawTransactions(transactions.map((each) => this.#transactions[each]!)),
      events: transactions.map((each) => this.#transactions[each]!.call),
      rulesOut: modelsRuledOutBy(name),
      transactions,
    }
  }

  /**
   * Builds the anomaly that reports that no order of all transactions explains the reads. The evidence is a cycle or an
   * exhaustive search.
   */
  #orderless({ models, name, explanation, drawing, events }: Refutation): TransactionAnomaly {
    return {
      name,
      explanation: `${explanation} (T${events[0]} is the transaction that event ${events[0]} called, and so on.)`,
      ...(drawing !== undefined && { drawing }),
      events,
      rulesOut: models,
      transactions: events.map((event) => calledBy(this.#transactions, event)),
    }
  }

  #cyclic(cycle: Cycle, inference: Inference): TransactionAnomaly {
    const transactions = cycle.edges.map(({ from }) => from)
    return {
      name: cycle.name,
      ...explainCycle(cycle, this.#transactions, inference.reasonFor),
      events: transactions.map((each) => this.#transactions[each]!.call),
      rulesOut: cycle.rulesOut,
      transactions,
    }
  }
}

const ruledOutBy = ({ findings, cycles }: Found): readonly ConsistencyModel[] => [
  ...findings.flatMap(({ name }) => modelsRuledOutBy(name)),
  ...cycles.flatMap(({ rulesOut }) => rulesOut),
]

const isOfUncommitted = (model: ConsistencyModel): boolean => model.endsWith('read-uncommitted')

const withImplied = (models: readonly ConsistencyModel[]): ReadonlySet<ConsistencyModel> =>
  new Set(models.flatMap((model) => [model, ...impliedModels(model)]))

/** Finds the transaction whose call is this event. */
function calledBy(transactions: readonly Transaction[], event: number): number {
  return transactions.findIndex(({ call }) => call === event)
}

/** An anomaly is more severe if it rules out more models. */
function severity(name: AnomalyName): number {
  return -modelStanding(modelsRuledOutBy(name)).violated.length
}
