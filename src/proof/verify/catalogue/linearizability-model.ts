import { DureError } from '../../../foundation/errors.ts'
import { wrongShape } from '../checks/client-operations.ts'
import { isIndependent, pairIn } from '../checks/independent/split-by-key.ts'
import type { HistoryEvent } from '../history/event.ts'
import type { RecordedHistory } from '../history/recorded-history.ts'
import { type AnyLibraryModel, modelNamed, modelNames } from '../linearizability/models/models.ts'
import { type CheckName, describeCheck } from './checks.ts'
import type { NamedCheck } from './named-check.ts'

/**
 * Maps a linearizability check's name to its model's name, where they differ. The checks have a prefix because `queue`,
 * `set` and `counter` already name simpler checks.
 */
const otherNames: Readonly<Partial<Record<CheckName, string>>> = {
  'linearizable-queue': 'queue',
  'linearizable-set': 'set',
  'linearizable-counter': 'counter',
}

/** The model of a linearizability check, with its options applied. Undefined for other checks. */
export function linearizabilityModel({
  name,
  family,
  initial,
  nilRead,
}: NamedCheck): AnyLibraryModel | undefined {
  if (family !== 'linearizability') return undefined
  const options = { ...(initial !== undefined && { initial }), ...(nilRead !== undefined && { nilRead }) }
  try {
    const model = modelNamed(otherNames[name] ?? name, options)
    if (model === undefined)
      throw new RangeError(`unknown model ${name}: use one of ${modelNames.join(', ')}`)
    return model
  } catch (error) {
    // A model throws a TypeError for an initial value of the wrong type.
    if (error instanceof TypeError)
      throw new DureError('invalid', `${name}: ${error.message}`, { cause: error })
    throw error
  }
}

/**
 * Whether each event's value is a `[key, value]` pair, as in Jepsen's tests of many independent objects. The option
 * `keyed` overrides the detection, which by default tests whether all values are pairs.
 *
 * For some checks that test is ambiguous, because an ordinary value can be a pair, such as the `[from, to]` of a
 * compare-and-set. These checks require that all calls have pairs, and that at least one is a read of the form `[key,
 * nil]`. They ignore responses here; a response that lacks its key is reported later as a recording error.
 */
export function hasKeysInValues(history: RecordedHistory, { name, family, settings }: NamedCheck): boolean {
  if (describeCheck(name).settings?.keyed === undefined) return false
  const said = settings?.keyed
  if (typeof said === 'boolean') return said
  const mayHavePairs = family === 'linearizability' || name === 'session-guarantees'
  if (!mayHavePairs) return isIndependent(history)
  const calls = history.events.filter(({ type }) => type === 'invoke')
  return calls.some(asksForKey) && isIndependent({ ...history, events: calls })
}

/**
 * If the history's values are `[key, value]` pairs, moves each key to its event's `key` field. Other histories are
 * returned unchanged.
 */
export function withKeysApart(history: RecordedHistory, check: NamedCheck): RecordedHistory {
  if (!hasKeysInValues(history, check)) return history
  return { ...history, events: history.events.map((event) => withKeyApart(event, history)) }
}

const asksForKey = ({ value }: HistoryEvent): boolean =>
  Array.isArray(value) && value.length === 2 && value[1] === null

function withKeyApart(event: HistoryEvent, history: RecordedHistory): HistoryEvent {
  if (event.process === 'nemesis') return event
  const pair = pairIn(event.value)
  if (pair !== undefined) return { ...event, key: pair[0], value: pair[1] }
  // An `info` or `fail` event may lack its key, which is then taken from its call.
  if (event.type === 'info' || event.type === 'fail') return event
  throw wrongShape(history, event.index, event.value, {
    expected: 'a pair of a key and a value',
    advice: 'If the values of this history do not start with keys, pass --option keyed=false.',
  })
}
