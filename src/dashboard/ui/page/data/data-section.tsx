import { messages, shellText } from '../language.tsx'
import { hrefAtSelectedTime } from '../selected-time.ts'
import { LinkTabs, NotFound, PageHead, type SectionProps } from '../shell/parts.tsx'
import { hasNodes, selectedAt } from '../state.ts'
import { BlobStorePage, BlobStores } from './blobs.tsx'
import { Caches } from './caches.tsx'
import { dataText } from './data-text.ts'
import { Databases } from './databases.tsx'
import { Keys } from './keys.tsx'
import { Keyspaces } from './keyspaces.tsx'
import { Links } from './links.tsx'
import { Locks } from './locks.tsx'
import { PlacementPage } from './placement.tsx'

const tabs = {
  keys: Keys,
  keyspaces: Keyspaces,
  blobs: BlobStores,
  caches: Caches,
  locks: Locks,
  links: Links,
  databases: Databases,
}
type Tab = keyof typeof tabs

const ONLY_WITH_NODES: readonly Tab[] = ['keyspaces', 'links']
/** The tabs that can show the time selected on the timeline. */
const WITH_HISTORY: readonly Tab[] = ['keys', 'locks', 'databases']

/** Routes the URLs of the Data section: `#/data/TAB`, `#/data/keyspaces/NAME` and `#/data/blobs/STORE`. */
export function DataSection({ path: [segment = 'keys', name] }: SectionProps) {
  const offered = (Object.keys(tabs) as Tab[]).filter(
    (tab) => hasNodes.value || !ONLY_WITH_NODES.includes(tab),
  )
  const current = offered.find((tab) => tab === segment)
  if (current === undefined) return <NotFound />
  if (name !== undefined && current === 'keyspaces') return <PlacementPage key={name} name={name} />
  if (name !== undefined && current === 'blobs') return <BlobStorePage store={name} />
  const Shown = tabs[current]
  return (
    <>
      <PageHead title={shellText.value.sections.data} />
      <LinkTabs
        label={dataText.value.contents}
        tabs={offered.map((tab) => ({
          text: dataText.value.tabs[tab],
          href: hrefAtSelectedTime(['data', tab]),
          isCurrent: tab === current,
        }))}
      />
      {selectedAt.value !== undefined && !WITH_HISTORY.includes(current) && (
        <p class="quiet">{messages.value.contents.isNow}</p>
      )}
      <Shown />
    </>
  )
}
