import type { HistoryValue } from '../../history/event.ts'
import type { RecordedHistory } from '../../history/recorded-history.ts'
import type { RecordedOperation } from '../../history/recorded-operation.ts'
import { elementsOf } from '../../history/value/parts-of.ts'
import { didNotHappen, type ElementKey, elementKey, operationsOf, wrongShape } from '../client-operations.ts'

/** An element returned by a dequeue or a drain. */
export interface Dequeued {
  readonly value: HistoryValue
  /** `call` and `return` are the history indexes of the start and end of the operation that dequeued the element. */
  readonly call: number
  readonly return: number
}

/** All enqueues and dequeues of one value. */
export interface QueuedElement {
  readonly value: HistoryValue
  /** The history index of the call of each enqueue that did not fail, in ascending order. */
  readonly enqueues: number[]
  /** The history index of the call of each failed enqueue. */
  readonly failed: number[]
  /** The enqueues that were acknowledged, in the order of their calls. */
  readonly acknowledged: { readonly call: number; readonly return: number }[]
  /** The dequeues of this value. `readQueue` sorts them by return. */
  readonly dequeues: Dequeued[]
}

export interface QueueOperations {
  readonly elements: ReadonlyMap<ElementKey, QueuedElement>
  /** The history index at which the last `drain` or empty dequeue was called, or -1 if there is none. */
  readonly lastEmptyCall: number
  /** Dequeues that may have removed an element without returning it. */
  readonly unansweredDequeues: number
  /** The number of drains without a response. Each may have removed any number of elements. */
  readonly unansweredDrains: number
  readonly operations: number
}

/** The response or error values with which a failed dequeue reports that the queue is empty. */
const emptyAnswers: ReadonlySet<HistoryValue | undefined> = new Set(['empty', 'exhausted'])

export function readQueue(history: RecordedHistory): QueueOperations {
  const operations = operationsOf(history, ['enqueue', 'dequeue', 'drain'])
  const elements = new Map<ElementKey, QueuedElement>()
  const elementOf = (value: HistoryValue): QueuedElement => {
    const key = elementKey(value)
    let element = elements.get(key)
    if (element === undefined) {
      element = { value, enqueues: [], failed: [], acknowledged: [], dequeues: [] }
      elements.set(key, element)
    }
    return element
  }
  let [lastEmptyCall, unansweredDequeues, unansweredDrains] = [-1, 0, 0]
  for (const operation of operations) {
    if (operation.f === 'enqueue') {
      const element = elementOf(operation.value)
      if (didNotHappen(operation)) element.failed.push(operation.call)
      else element.enqueues.push(operation.call)
      if (operation.outcome === 'ok')
        element.acknowledged.push({ call: operation.call, return: operation.return! })
      continue
    }
    if (operation.outcome === 'unknown') {
      if (operation.f === 'drain') unansweredDrains++
      else unansweredDequeues++
    } else if (foundEmpty(operation)) lastEmptyCall = Math.max(lastEmptyCall, operation.call)
    if (operation.outcome !== 'ok') continue
    for (const value of valuesOut(history, operation))
      elementOf(value).dequeues.push({ value, call: operation.call, return: operation.return! })
  }
  for (const { dequeues } of elements.values())
    if (dequeues.length > 1) dequeues.sort((a, b) => a.return - b.return)
  return { elements, lastEmptyCall, unansweredDequeues, unansweredDrains, operations: operations.length }
}

function foundEmpty({ f, outcome, answer, error }: RecordedOperation): boolean {
  if (f === 'drain') return outcome === 'ok'
  if (outcome === 'ok') return answer === null
  return emptyAnswers.has(answer) || emptyAnswers.has(error)
}

function valuesOut(history: RecordedHistory, operation: RecordedOperation): readonly HistoryValue[] {
  const answer = operation.answer ?? null
  if (operation.f === 'dequeue') return answer === null ? [] : [answer]
  const values = elementsOf(answer)
  if (values !== undefined) return values
  throw wrongShape(history, operation.return!, answer, {
    expected: 'the elements that were drained, as a list',
    advice: 'A drain returns everything that it took out.',
  })
}
