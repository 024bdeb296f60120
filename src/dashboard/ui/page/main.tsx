import { effect, signal } from '@preact/signals'
import { render } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { listenToTheme } from '../common/page/theme.ts'
import { tourMessages } from '../view/tour-messages.ts'
import { ActionButton, CommandBar } from './commands.tsx'
import { ContentsSection } from './contents.tsx'
import { Headline, LiveMark } from './headline.tsx'
import { Lanes, redrawLanes } from './lanes.tsx'
import { language, messages, setLanguage } from './language.tsx'
import { NodesTable } from './nodes-table.tsx'
import { Ring } from './ring.tsx'
import { keepTimeInAddress } from './selected-time.ts'
import { listenToServer, loadInitialState } from './server.ts'
import { condition, dashboardState, hasNodes, lostSince, moments } from './state.ts'
import { Tour, TourButton } from './tour.tsx'

function Page() {
  return (
    <div class="page">
      <header class="top">
        <p class="cluster">
          <b>Dure</b> <span>{dashboardState.value?.cluster_id}</span>
        </p>
        {dashboardState.value !== undefined && <LiveMark />}
        {hasNodes.value && <TourButton />}
        <LanguageButton />
        {/* `listenToTheme` sets its label. */}
        <button type="button" id="theme" />
      </header>
      <main>
        {dashboardState.value === undefined ? (
          <p class="quiet">{messages.value.headline.asking}</p>
        ) : (
          <Cluster />
        )}
      </main>
      {hasNodes.value && <Tour />}
    </div>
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
      {isWhole && (hasNodes.value ? <Lanes /> : <CommandBar />)}
      {isWhole && <ContentsSection />}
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

function LanguageButton() {
  const other = language.value === 'en' ? 'ko' : 'en'
  return (
    <button type="button" lang={other} onClick={() => setLanguage(other)}>
      {tourMessages[other].name}
    </button>
  )
}

/** Buttons that partition and heal the network, as an alternative to drawing a line. */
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

loadInitialState()
const app = document.querySelector('#app')!
app.replaceChildren()
render(<Page />, app)
const theme = listenToTheme({
  redraw: redrawLanes,
  redrawNow: redrawLanes,
  messages: () => messages.value.theme,
})
effect(() => {
  document.documentElement.lang = language.value
  theme.notify()
})
keepTimeInAddress()
listenToServer()
const isHidden = signal(document.hidden)
document.addEventListener('visibilitychange', () => (isHidden.value = document.hidden))
effect(() => {
  // A hidden tab does not poll, so its title must not keep claiming that the cluster is healthy.
  const isCurrent = dashboardState.value !== undefined && lostSince.value === undefined && !isHidden.value
  document.title = isCurrent ? `${condition.value.headline} · Dure` : 'Dure'
})
