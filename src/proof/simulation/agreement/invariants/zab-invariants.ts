import type { ZabSaved } from '../../../../protocols/zab/message.ts'
import { FirstValues, type SavedInvariants } from './saved-invariants.ts'

export function zabInvariants(): SavedInvariants<ZabSaved> {
  const values = new FirstValues()
  return (_node, { accepted, current, history }, before = { accepted: 0, current: 0, history: [] }) => {
    if (accepted < before.accepted || current < before.current) return 'epochs never decrease'
    if (history === before.history || current === 0) return undefined
    if (current !== accepted) return 'a node accepts values only in the epoch that it last promised'
    if (current === before.current && history.length < before.history.length)
      return 'within an epoch a history only grows'
    if (history.some(({ epoch, value }, place) => values.differs(`${epoch} ${place}`, value)))
      return 'an epoch has one value per slot'
    return undefined
  }
}
