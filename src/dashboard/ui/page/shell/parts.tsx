import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import { formatCount, formatDuration } from '../../common/scale.ts'
import { age, language, messages, shellText } from '../language.tsx'
import { now } from '../state.ts'

/** The props of every section: the URL segments after the section's own name. */
export interface SectionProps {
  readonly path: readonly string[]
}

interface PageHeadProps {
  readonly title: string
  /** The breadcrumbs: links to the parent pages. */
  readonly crumbs?: readonly (readonly [text: string, href: string])[]
  readonly badge?: ComponentChildren
  /** The page's action buttons. */
  readonly children?: ComponentChildren
}

export const PageHead = ({ title, crumbs, badge, children }: PageHeadProps) => (
  <div class="page-head">
    {crumbs !== undefined && (
      <nav class="crumbs" aria-label={shellText.value.breadcrumbs}>
        {crumbs.map(([text, to]) => (
          <a key={to} href={to}>
            {text}
          </a>
        ))}
      </nav>
    )}
    <h1>{title}</h1>
    {badge}
    <div class="buttons">{children}</div>
  </div>
)

export const NotFound = () => (
  <>
    <PageHead title={shellText.value.notFound} />
    <p class="quiet">{shellText.value.notFoundHint}</p>
  </>
)

export type Tone = 'good' | 'bad' | 'warn' | 'busy' | 'neutral'

export const Badge = ({ tone, children }: { readonly tone: Tone; readonly children: ComponentChildren }) => (
  <span class={`badge ${tone}`}>{children}</span>
)

interface CountProps {
  readonly of: number
  readonly isLowerBound?: boolean | undefined
  /** If true, any count above zero is highlighted as a problem. */
  readonly isBad?: boolean
  readonly href?: string
}

export function Count({ of, isLowerBound, isBad, href }: CountProps) {
  const text = `${formatCount(of)}${isLowerBound && of > 0 ? '+' : ''}`
  if (of === 0) return <span class="quiet">{text}</span>
  const tone = isBad ? 'problem' : undefined
  return href === undefined ? (
    <span class={tone}>{text}</span>
  ) : (
    <a class={tone} href={href}>
      {text}
    </a>
  )
}

const HOUR_MS = 3_600_000

/** Formats a duration in whole units, switching to days at 48 hours. */
export const span = (ms: number): string =>
  ms < 48 * HOUR_MS ? age(ms) : `${Math.floor(ms / (24 * HOUR_MS))}${shellText.value.days}`

/** A measured duration: `850 ms`, `12.4 s`, `2 min 14 s`. */
export const duration = (ms: number): string =>
  ms < 1_000 ? `${Math.round(ms)} ms` : ms < 60_000 ? formatDuration(1_000 * ms) : span(ms)

export const fullTime = (ms: number): string =>
  new Date(ms).toLocaleString(language.value, { dateStyle: 'medium', timeStyle: 'long', hour12: false })

/** "3 min ago" or "in 3 min", with the exact time as its tooltip. */
export function Time({ ms }: { readonly ms: number | null | undefined }) {
  if (ms == null) return null
  const { ago, in: within } = messages.value.contents
  // Allow a margin: the page's clock ticks only once a second, so a very recent event can seem to be in the future.
  const isFuture = ms > now.value + 1_500
  return (
    <time title={fullTime(ms)}>{isFuture ? within(span(ms - now.value)) : ago(span(now.value - ms))}</time>
  )
}

interface Tab {
  readonly text: string
  readonly href: string
  readonly isCurrent: boolean
  readonly count?: ComponentChildren
}

/** Tabs rendered as links, so that each tab has its own URL. */
export const LinkTabs = ({ label, tabs }: { readonly label: string; readonly tabs: readonly Tab[] }) => (
  <nav class="link-tabs" aria-label={label}>
    {tabs.map(({ text, href, isCurrent, count }) => (
      <a key={text} href={href} aria-current={isCurrent ? 'page' : undefined}>
        {text} {count !== undefined && <small>{count}</small>}
      </a>
    ))}
  </nav>
)

/** Labelled values. Those that are null, undefined or false are left out. */
export const Facts = ({
  of,
}: {
  readonly of: readonly (readonly [title: string, value: ComponentChildren])[]
}) => (
  <dl class="facts card">
    {of.map(
      ([title, value]) =>
        value != null &&
        value !== false && (
          <div key={title}>
            <dt>{title}</dt>
            <dd>{value}</dd>
          </div>
        ),
    )}
  </dl>
)

/** Preformatted text, such as a stack trace. */
export const CodeBlock = ({ text }: { readonly text: string }) => (
  // biome-ignore lint/a11y/noNoninteractiveTabindex: a scrollable region must be focusable.
  <pre class="code-block card" tabIndex={0}>
    {text}
  </pre>
)

/** An application's value, as indented JSON text. */
export const Json = ({ of }: { readonly of: unknown }) => (
  <CodeBlock text={JSON.stringify(of, null, 2) ?? ''} />
)

const PREVIEW_CHARACTERS_MAX = 100

/** The start of an application's value, for a table cell. */
export function preview(value: unknown): string {
  const text = JSON.stringify(value) ?? ''
  return text.length > PREVIEW_CHARACTERS_MAX ? `${text.slice(0, PREVIEW_CHARACTERS_MAX)}…` : text
}

/** A value in a table cell. A long one expands to its whole text. */
export function JsonPreview({ of }: { readonly of: unknown }) {
  const [isOpen, setOpen] = useState(false)
  const start = preview(of)
  if (start.length <= PREVIEW_CHARACTERS_MAX) return <span class="json">{start}</span>
  return (
    <details class="error-report" onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary class="json">{start}</summary>
      {isOpen && <Json of={of} />}
    </details>
  )
}
