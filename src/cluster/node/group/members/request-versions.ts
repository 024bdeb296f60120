import type { GroupId, NodeId } from '../../../../foundation/ids.ts'
import type { Admission } from '../../../storage/identity/identity.ts'
import type { Response } from '../../../wire/envelope/envelope.ts'
import type { NodeStatus } from '../../../wire/node-status.ts'
import type { OpenRequests } from '../../routing/open-requests.ts'
import type { Router } from '../../routing/router.ts'

const RESPONSE_MS_MAX = 1_000

/** The versions that a member runs. */
export interface Versions {
  /** The node's Dure release. */
  readonly dure: string
  /** The highest protocol version that the node supports. */
  readonly protocol: number
}

interface Asking {
  readonly id: GroupId
  readonly open: OpenRequests
  readonly router: Router
}

/** Requests a member's status. `reply` gets undefined if the member does not respond, or is not admitted yet. */
export function requestVersions(
  { id, open, router }: Asking,
  member: NodeId,
  reply: (versions: Versions | undefined) => void,
): void {
  const asked = open.add((response) => reply(versionsIn(response)), RESPONSE_MS_MAX)
  router.forward(member, id, { kind: 'status' }, RESPONSE_MS_MAX, asked)
}

function versionsIn(response: Response): Versions | undefined {
  if (response.status !== 'json') return undefined
  const { version, protocol_version_max, admission } = JSON.parse(response.json) as NodeStatus & {
    readonly admission?: Admission
  }
  // A learner must be admitted under the protocol version in which it was added, so it holds back a raise until then.
  if (admission?.isAdmitted === false) return undefined
  return { dure: version, protocol: protocol_version_max }
}
