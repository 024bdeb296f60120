import { computed } from '@preact/signals'
import type { FunctionComponent } from 'preact'
import { href } from '../view/address.ts'
import { tourMessages } from '../view/tour-messages.ts'
import { isLockedOut } from './access/access-token.ts'
import { TokenPage } from './access/token-page.tsx'
import { ClusterSection } from './cluster/cluster-section.tsx'
import { LiveMark } from './cluster/headline.tsx'
import { DataSection } from './data/data-section.tsx'
import { language, setLanguage, shellText } from './language.tsx'
import { OverviewSection } from './overview/overview-section.tsx'
import { QueuesSection } from './queues/queues-section.tsx'
import { SagasSection } from './sagas/sagas-section.tsx'
import { SchedulesSection } from './schedules/schedules-section.tsx'
import { ChangeOverlays } from './shell/change-button.tsx'
import { consoleInfo, hasTraces, isReadOnly } from './shell/console-info.ts'
import { address } from './shell/location.ts'
import { Badge, NotFound, type SectionProps } from './shell/parts.tsx'
import { hasNodes, selectedAt } from './state.ts'
import { isAllStores, ROOT_URL, storeNumber } from './stores/served-store.ts'
import { StoresPage } from './stores/stores-page.tsx'
import { storesText } from './stores/stores-text.ts'
import { TopicsSection } from './topics/topics-section.tsx'
import { ServicesSection } from './traces/services.tsx'
import { TracesSection } from './traces/traces.tsx'

const sections = {
  overview: OverviewSection,
  queues: QueuesSection,
  schedules: SchedulesSection,
  topics: TopicsSection,
  sagas: SagasSection,
  data: DataSection,
  services: ServicesSection,
  traces: TracesSection,
  cluster: ClusterSection,
} satisfies Record<string, FunctionComponent<SectionProps>>
type Section = keyof typeof sections

const offered = computed(() =>
  (Object.keys(sections) as Section[]).filter(
    (name) =>
      !isAllStores &&
      !isLockedOut.value &&
      (name !== 'cluster' || hasNodes.value) &&
      (name !== 'traces' || hasTraces.value),
  ),
)

/**
 * The section that the URL names. By default, a Dure cluster shows the cluster page, and any other store the
 * overview.
 */
export const currentSection = computed(() => {
  const [name = hasNodes.value ? 'cluster' : 'overview'] = address.value.path
  return offered.value.find((section) => section === name)
})

export const isTimelinePage = computed(
  () => currentSection.value === 'cluster' && address.value.path.length < 2,
)

/** Says what the console is connected to. One store of several links back to the overview of all. */
function Served() {
  if (storeNumber === undefined) return hasNodes.value ? null : <span>{consoleInfo.value?.engine}</span>
  return (
    <>
      <a href={ROOT_URL}>{storesText.value.all}</a>
      <span class="store">{storesText.value.store(storeNumber)}</span>
    </>
  )
}

/** The header, the navigation and the current section. */
export function App() {
  const text = shellText.value
  const section = currentSection.value
  const Fallback = isAllStores ? StoresPage : NotFound
  const Shown: FunctionComponent<SectionProps> = section === undefined ? Fallback : sections[section]
  const other = language.value === 'en' ? 'ko' : 'en'
  return (
    <>
      <header class="bar">
        <div>
          <p class="brand">
            <b>Dure</b> <Served />
          </p>
          <nav aria-label={text.navigation}>
            {offered.value.map((name) => (
              <a key={name} href={href([name])} aria-current={name === section ? 'page' : undefined}>
                {text.sections[name]}
              </a>
            ))}
          </nav>
          {isReadOnly.value && !isLockedOut.value && <Badge tone="neutral">{text.readOnly}</Badge>}
          <button type="button" lang={other} onClick={() => setLanguage(other)}>
            {tourMessages[other].name}
          </button>
          {/* `listenToTheme` sets its label. */}
          <button type="button" id="theme" />
        </div>
      </header>
      <main class={isTimelinePage.value ? 'page' : 'page console contents'}>
        {!isTimelinePage.value && selectedAt.value !== undefined && (
          <div class="top">
            <LiveMark />
          </div>
        )}
        {isLockedOut.value ? <TokenPage /> : <Shown path={address.value.path.slice(1)} />}
      </main>
      <ChangeOverlays />
    </>
  )
}
