import { useEffect, useState } from 'preact/hooks'
import { messages } from '../language.tsx'
import { hrefAtSelectedTime } from '../selected-time.ts'
import { ActionButton, CommandBar } from '../shell/commands.tsx'
import { NotFound, type SectionProps } from '../shell/parts.tsx'
import { dashboardState, lostSince, moments } from '../state.ts'
import { Tour, TourButton } from '../tour/tour.tsx'
import { AccessTable } from './access-table.tsx'
import { CatchingUp } from './catching-up.tsx'
import { Headline, LiveMark } from './headline.tsx'
import { Lanes } from './lanes.tsx'
import { NodesTable } from './nodes-table.tsx'
import { Replicas } from './replicas.tsx'
import { Ring } from './ring.tsx'
import { UsersPage } from './users.tsx'
import { Warnings } from './warnings.tsx'

/** `#/cluster` has the health of the nodes, their timeline and the guided tour, and `#/cluster/users` the users. */
export function ClusterSection({ path: [page] }: SectionProps) {
  if (page !== undefined) return page === 'users' ? <UsersPage /> : <NotFound />
  if (dashboardState.value === undefined) return <p class="quiet">{messages.value.headline.asking}</p>
  return (
    <>
      <div class="top">
        <p class="cluster">
          <span>{dashboardState.value.cluster_id}</span>
        </p>
        <a href={hrefAtSelectedTime(['cluster', 'users'])}>{messages.value.users.title}</a>
        <LiveMark />
        <TourButton />
      </div>
      <Cluster />
      <Tour />
    </>
  )
}

/** Renders the headline and the nodes first, and the rest after the first paint. */
function Cluster() {
  const [isWhole, setWhole] = useState(false)
  useEffect(() => setWhole(true), [])
  return (
    <>
      <Headline />
      {moments.value.length > 0 && <Nodes />}
      {/* Below the nodes, so that their buttons do not move when these appear. */}
      <Warnings />
      <CatchingUp />
      <AccessTable />
      <Replicas />
      {isWhole && <Lanes />}
    </>
  )
}

function Nodes() {
  const hasButtons = dashboardState.value!.commands !== null
  return (
    <section
      class={`cluster-now ${lostSince.value === undefined ? '' : 'lost'}`}
      aria-label={messages.value.nodes.title}
    >
      <figure>
        <Ring />
        {hasButtons && moments.value.length > 1 && <Cuts />}
      </figure>
      <div>
        {/* biome-ignore lint/a11y/noNoninteractiveTabindex: a scrollable region must be focusable. */}
        <div class="scroll" tabIndex={0}>
          <NodesTable />
        </div>
        <CommandBar />
      </div>
    </section>
  )
}

/** Buttons that partition and heal the network. They are an alternative to dragging a line across the node diagram. */
function Cuts() {
  const nodes = moments.value.map(({ node }) => node)
  const fewer = nodes.slice(0, Math.ceil(nodes.length / 2) - 1)
  const more = nodes.slice(fewer.length)
  const names = messages.value.nodes
  return (
    <figcaption>
      <span class="quiet">{names.draw}</span>
      {fewer.length > 0 && (
        <ActionButton action={{ command: 'partition', split: `${fewer.join(',')}|${more.join(',')}` }}>
          {names.cutInTwo}
        </ActionButton>
      )}
      <ActionButton action={{ command: 'heal' }}>{names.heal}</ActionButton>
    </figcaption>
  )
}
