import type { GroupId, NodeId } from '../../../../foundation/ids.ts'
import type { Response } from '../../../wire/envelope/envelope.ts'
import { PROTOCOL_VERSION_MIN } from '../../../wire/protocol-version.ts'
import type { Router } from '../../dispatcher/router.ts'
import type { OpenRequests } from '../../group/requests/open-requests.ts'
import type { NodeStatus } from '../../host/status.ts'

const RESPONSE_MS_MAX = 1_000

/** What a member runs. */
export interface Versions {
  /** Of its release. */
  readonly dure: string
  /** The newest protocol version that it knows. */
  readonly protocol: number
}

interface Asking {
  readonly id: GroupId
  readonly open: OpenRequests
  readonly router: Router
}

/** Asks a member for its status, which every release answers; `reply` gets undefined when it does not answer. */
export function requestVersions(
  { id, open, router }: Asking,
  member: NodeId,
  reply: (versions: Versions | undefined) => void,
): void {
  const asked = open.add((response) => reply(versionsIn(response)), RESPONSE_MS_MAX)
  router.forward(member, id, { kind: 'status' }, RESPONSE_MS_MAX, asked)
}

/** The first release did not say what it knows of the protocol. */
type FirstStatus = Pick<NodeStatus, 'version'> & Partial<Pick<NodeStatus, 'protocol_version_max'>>

function versionsIn(response: Response): Versions | undefined {
  if (response.status !== 'json') return undefined
  const { version, protocol_version_max } = JSON.parse(response.json) as FirstStatus
  return { dure: version, protocol: protocol_version_max ?? PROTOCOL_VERSION_MIN }
}
