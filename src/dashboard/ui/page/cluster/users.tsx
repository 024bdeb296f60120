import type { ADMINISTRATOR } from '../../../../cluster/node/access/authorizer.ts'
import type { Contents } from '../../../../server/api/console/lists.ts'
import { formatCount } from '../../common/scale.ts'
import { timeOfDay } from '../clock.ts'
import { age, messages, shellText } from '../language.tsx'
import { useContents } from '../polling/use-contents.ts'
import { hrefAtSelectedTime } from '../selected-time.ts'
import { ContentsTable } from '../shell/contents-table.tsx'
import { Badge, PageHead } from '../shell/parts.tsx'
import { selectedAt, shownAt } from '../state.ts'

const DAY_MS = 24 * 3_600_000
/** The audit log's name for a caller with unrestricted access. It cannot be a user's name, which has no spaces. */
const UNRESTRICTED: typeof ADMINISTRATOR = 'an administrator'

/** The users and their roles, followed by the audit log. */
export function UsersPage() {
  const { users: names, contents, lanes } = messages.value
  const [users, audit] = [useContents('users'), useContents('audit')]
  const untilMs = selectedAt.value ?? Number.POSITIVE_INFINITY
  const ago = (ms: number): string => contents.ago(age(shownAt.value - ms))
  return (
    <>
      <PageHead
        title={names.title}
        crumbs={[[shellText.value.sections.cluster, hrefAtSelectedTime(['cluster'])]]}
      />
      {selectedAt.value !== undefined && <p class="quiet">{names.asOf}</p>}
      <ContentsTable
        of={{ ...users, items: users.items?.filter(({ createdMs }) => createdMs <= untilMs) }}
        empty={names.none}
        columns={[
          { title: names.user, kind: 'name', cell: ({ name }) => name },
          { title: names.roles, kind: 'sentence', cell: ({ roles }) => roles.join(', ') },
          { title: names.limits, kind: 'wrap', cell: limitsOf },
          { title: names.created, cell: ({ createdMs }) => ago(createdMs) },
        ]}
      />
      <h2>{names.audit}</h2>
      <ContentsTable
        of={{ ...audit, items: audit.items?.filter(({ atMs }) => atMs <= untilMs) }}
        empty={names.noAudit}
        columns={[
          {
            title: names.who,
            kind: 'name',
            cell: ({ who }) => (who === UNRESTRICTED ? names.administrator : who),
          },
          {
            title: names.time,
            cell: ({ atMs }) => (shownAt.value - atMs < DAY_MS ? timeOfDay(atMs) : ago(atMs)),
          },
          { title: names.what, kind: 'sentence', cell: ({ what }) => what },
          {
            title: names.answer,
            cell: ({ served, count, node }) => (
              <>
                <Badge tone={served ? 'good' : 'bad'}>{served ? names.served : names.refused}</Badge>{' '}
                <span class="quiet">
                  {count > 1 && names.times(formatCount(count))} {lanes.node(node)}
                </span>
              </>
            ),
          },
        ]}
      />
    </>
  )
}

function limitsOf(user: Contents['users']): string {
  const { requests, bytes, watches, connections } = messages.value.users
  const { requestsPerSecond, bytesPerSecond } = user
  return [
    requestsPerSecond !== undefined && requests(formatCount(requestsPerSecond)),
    bytesPerSecond !== undefined && bytes(formatCount(bytesPerSecond)),
    user.watches !== undefined && watches(formatCount(user.watches)),
    user.connections !== undefined && connections(formatCount(user.connections)),
  ]
    .filter((limit) => limit !== false)
    .join(', ')
}
