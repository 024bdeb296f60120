import type { PbftSaved } from '../../../../protocols/pbft/message.ts'
import { FirstValues, type SavedInvariants } from './saved-invariants.ts'

/**
 * Checks the nodes' saved state against the invariants of PBFT (Castro and Liskov, section 4.2): views never decrease,
 * and each view has one vote per node and one prepared value for each log position.
 */
export function pbftInvariants(): SavedInvariants<PbftSaved> {
  const votes = new FirstValues()
  const certified = new FirstValues()
  return (node, { view, isChanging, accepted, prepared }, before) => {
    if (view < (before?.view ?? 0)) return 'view numbers never decrease'
    // Skip this check during a view change, because the saved votes then still belong to the previous view.
    if (!isChanging && accepted.some(([place, value]) => votes.differs(`${node} ${view} ${place}`, value))) {
      return 'a node votes for one value per slot and view'
    }
    const added = prepared.filter((each, i) => each !== before?.prepared[i])
    if (added.some((each) => certified.differs(`${each.view} ${each.place}`, each.value)))
      return 'a view has one prepared value per slot'
    return undefined
  }
}
