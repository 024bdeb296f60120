import { createHash } from 'node:crypto'
import { html, raw } from 'hono/html'
import type { ServePage } from '../../server/api/dependencies.ts'
import type { DashboardState } from '../../server/observer/dashboard-state.ts'
import { pageScript, pageStyle } from '../ui/page-assets.ts'
import { age } from '../ui/view/age.ts'
import { conditionOf, conditionSince, withHealth } from '../ui/view/condition.ts'
import { applyState, momentsOf } from '../ui/view/histories.ts'
import type { Messages } from '../ui/view/messages/en.ts'
import { type Language, languageOf, translations } from '../ui/view/messages/translations.ts'
import { outageOf } from '../ui/view/partitions.ts'
import { storeCondition } from '../ui/view/store-condition.ts'

/**
 * The Content Security Policy: nothing is loaded from other origins, and only this script runs, whatever a key or
 * value contains.
 */
const pagePolicy = [
  "default-src 'none'",
  `script-src 'sha256-${createHash('sha256').update(pageScript).digest('base64')}'`,
  "style-src 'unsafe-inline'",
  "connect-src 'self'",
  'img-src data:',
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
].join('; ')

const ICON = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16"><circle cx="8" cy="8" r="6.5" fill="none" stroke="#0b7261" stroke-width="1.5"/><circle cx="8" cy="8" r="3" fill="#0b7261"/></svg>`

interface PageOptions {
  /** The CSRF token (base64url) that lets the page act on a local cluster. */
  readonly token?: string
  /** Whether the page must send the access token in its address with every request. */
  readonly needsToken?: boolean
  readonly referrerPolicy?: 'no-referrer' | 'same-origin'
  /** Which of the stores of `openStores` the page shows. */
  readonly store?: number | 'all' | undefined
}

/** Returns the function that serves the console's page. With a state, the headline is visible before any script runs. */
export const consolePage =
  ({ referrerPolicy = 'no-referrer', ...options }: PageOptions = {}): ServePage =>
  (c, state) =>
    c.html(pageHtml(options, languageOf(c.req.header('accept-language') ?? ''), state), 200, {
      'content-security-policy': pagePolicy,
      'x-content-type-options': 'nosniff',
      'referrer-policy': referrerPolicy,
    })

const pageHtml = (
  { token = '', needsToken = false, store }: PageOptions,
  language: Language,
  state?: DashboardState,
) => html`<!doctype html>
<html lang="${language}"><head><meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<meta name="dure-token" content="${token}">${store !== undefined && html`<meta name="dure-store" content="${store}">`}${needsToken && html`<meta name="dure-needs-token">`}
<title>Dure</title>
<link rel="icon" href="data:image/svg+xml,${encodeURIComponent(ICON)}">
<style>${raw(pageStyle)}</style></head>
<body><div id="app">${state !== undefined && initialHeadline(state, translations[language])}<noscript><p>This page needs JavaScript. In a terminal, <code>dure status</code> says the same.</p></noscript></div>
${state !== undefined && script('type="application/json" id="picture"', asData(state))}
${script('type="module"', pageScript)}</body>
</html>
`

/**
 * Renders a script element. This is a separate function, because a closing script tag inside a tagged template makes
 * the build require a package that users do not have.
 */
const script = (attributes: string, content: string) => raw(`<script ${attributes}>${content}</script>`)

/** Escapes JSON so that it cannot close the element that contains it. */
const asData = (value: unknown): string => JSON.stringify(value).replaceAll('<', '\\u003c')

/** Renders the headline on the server, as `page/cluster/headline.tsx` does in the browser. */
function initialHeadline(dashboardState: DashboardState, messages: Messages) {
  const histories = applyState([], dashboardState)
  const { now_ms, voters, cluster_id } = dashboardState
  const nodes = conditionOf(momentsOf(histories, now_ms), voters, messages, outageOf(histories, now_ms))
  const { level, headline, meaning } = dashboardState.store
    ? storeCondition(dashboardState.store, messages)
    : withHealth(nodes, dashboardState.health, messages)
  const since = conditionSince(histories, voters, now_ms)
  return html`<header class="bar"><div><p class="brand"><b>Dure</b></p></div></header>
<main class="page"><div class="top"><p class="cluster"><span>${cluster_id}</span></p></div><section class="verdict ${level}"><svg class="sign" width="40" height="40" viewBox="0 0 24 24" aria-hidden="true"><circle cx="12" cy="12" r="11"/></svg>
<div><h1>${headline}</h1><p class="age">${since === undefined ? '' : messages.headline.lasted(age(now_ms - since, messages.units))}</p></div>
<div class="meaning"><p>${meaning}</p></div></section></main>`
}
