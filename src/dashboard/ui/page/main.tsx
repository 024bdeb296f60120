import { effect, signal } from '@preact/signals'
import { render } from 'preact'
import type { Capabilities } from '../../../server/api/console/capabilities-route.ts'
import { listenToTheme } from '../common/page/theme.ts'
import { isLockedOut, loadToken, needsToken, rememberToken } from './access/access-token.ts'
import { App, currentSection, isTimelinePage } from './app.tsx'
import { redrawLanes } from './cluster/lanes.tsx'
import { language, messages, shellText } from './language.tsx'
import { get, listenToServer, loadInitialState } from './polling/server.ts'
import { keepTimeInAddress } from './selected-time.ts'
import { consoleInfo } from './shell/console-info.ts'
import { address } from './shell/location.ts'
import { condition, dashboardState, hasNodes, lostSince, now } from './state.ts'
import { isAllStores, storeNumber } from './stores/served-store.ts'
import { storesText } from './stores/stores-text.ts'

const TIMEOUT_MS = 30_000
const app = document.querySelector('#app')!

async function start(): Promise<void> {
  try {
    consoleInfo.value = await get<Capabilities>('/v1/console', {}, { timeoutMs: TIMEOUT_MS })
    rememberToken()
  } catch (error) {
    if (!isLockedOut.value) {
      app.textContent = shellText.value.notLoaded((error as Error).message)
      return
    }
  }
  // The servers of a cluster and `dure dashboard` for one store send a state, which has the current time. The other
  // consoles take it from the browser.
  const isSingleStore = !isAllStores && storeNumber === undefined
  now.value ||= Date.now()
  if (hasNodes.value || (needsToken && isSingleStore)) listenToServer()
  else setInterval(() => (now.value = Date.now()), 1_000)
  keepTimeInAddress()
  app.replaceChildren()
  render(<App />, app)
  const theme = listenToTheme({
    redraw: redrawLanes,
    redrawNow: redrawLanes,
    messages: () => messages.value.theme,
  })
  effect(() => {
    document.documentElement.lang = language.value
    theme.notify()
  })
  effect(() => {
    const store = storeNumber === undefined ? [] : [storesText.value.store(storeNumber)]
    document.title = [...titleParts(), ...store, 'Dure'].join(' · ')
  })
}

const isHidden = signal(document.hidden)
document.addEventListener('visibilitychange', () => (isHidden.value = document.hidden))

function titleParts(): readonly string[] {
  if (isLockedOut.value) return []
  if (isAllStores) return [storesText.value.all]
  const section = currentSection.value
  if (section === undefined) return []
  if (!isTimelinePage.value)
    return [...address.value.path.slice(1).slice(-1), shellText.value.sections[section]]
  // A hidden tab does not poll, so its title must not keep claiming that the cluster is healthy.
  const isCurrent = dashboardState.value !== undefined && lostSince.value === undefined && !isHidden.value
  return isCurrent ? [condition.value.headline] : []
}

if (needsToken) loadToken()
loadInitialState()
void start()
