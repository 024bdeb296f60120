import type { PbftSaved } from '../../../../protocols/pbft/message.ts'
import { FirstValues, type SavedInvariants } from './saved-invariants.ts'

/** Castro and Liskov, section 4.2. */
export function pbftInvariants(): SavedInvariants<PbftSaved> {
  const votes = new FirstValues()
  const certified = new FirstValues()
  return (node, { view, isChanging, accepted, prepared }, before) => {
    if (view < (before?.view ?? 0)) return 'view numbers never decrease'
    // During a view change, the saved votes still belong to the previous view.
    if (!isChanging && accepted.some(([place, value]) => votes.differs(`${node} ${view} ${place}`, value))) {
      return 'a node votes for one value per slot and view'
    }
    const added = prepared.filter((each, i) => each !== before?.prepared[i])
    if (added.some((each) => certified.differs(`${each.view} ${each.place}`, each.value)))
      return 'a view has one prepared value per slot'
    return undefined
  }
}
