import { useMemo, useState } from 'preact/hooks'
import type { CallsJson } from '../../../../server/traces/traces-json.ts'
import { formatCount, formatDuration } from '../../common/scale.ts'
import { BOX_HEIGHT, type Connection, connectionKey, layOutServices } from '../../view/service-layout.ts'
import { messages } from '../language.tsx'

/** More arrows could not be followed, and their layout would block the page. */
const ARROWS_MAX = 80
/** A graph that is wider than the page shrinks to this scale, and then scrolls. */
const SCALE_MIN = 0.7

interface ServiceGraphProps {
  /** The busiest first. */
  readonly calls: readonly CallsJson[]
  /** The names of the services that are down. */
  readonly down: readonly string[]
}

/** A diagram of the table of calls. Pointing at a service or an arrow fades the arrows that do not belong to it. */
export function ServiceGraph({ calls, down }: ServiceGraphProps) {
  const names = messages.value.services
  const shown = new Map(calls.slice(0, ARROWS_MAX).map((call) => [connectionKey(call), call]))
  const { width, height, boxes, arrows } = useMemo(
    () => layOutServices([...shown.values()]),
    [JSON.stringify([...shown.keys()].sort())],
  )
  const [pointed, setPointed] = useState<string>()
  const pointable = (key: string) => ({
    onPointerOver: () => setPointed(key),
    onPointerOut: ({ pointerType }: PointerEvent) => pointerType === 'mouse' && setPointed(undefined),
  })
  const selected = arrows.filter((arrow) => [arrow.from, arrow.to, connectionKey(arrow)].includes(pointed!))
  const fading = (isKept: (arrow: Connection) => boolean): string =>
    selected.length === 0 || selected.some(isKept) ? '' : 'faded'
  const mostCalls = Math.max(...calls.map((call) => call.calls))
  const drawn = arrows.map((arrow) => {
    const key = connectionKey(arrow)
    const call = shown.get(key)!
    const tone = call.errors > 0 ? 'failing' : 'working'
    return { ...arrow, key, call, tone, classes: `${tone} ${fading((each) => each === arrow)}` }
  })
  return (
    <>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: a scrollable region must be focusable. */}
      <div class="scroll card services" tabIndex={0}>
        <svg
          width={width}
          style={{ minWidth: `${SCALE_MIN * width}px` }}
          viewBox={`0 0 ${width} ${height}`}
          aria-hidden="true"
        >
          {['working', 'failing'].map((tone) => (
            <marker
              key={tone}
              id={`${tone}-head`}
              class={tone}
              viewBox="0 0 10 10"
              refX="9"
              refY="5"
              markerWidth="10"
              markerHeight="10"
              markerUnits="userSpaceOnUse"
              orient="auto"
            >
              <polygon points="0,0.5 10,5 0,9.5" />
            </marker>
          ))}
          {drawn.map(({ key, path, call, tone, classes }) => (
            <path
              key={key}
              class={classes}
              d={path}
              stroke-width={1.25 + (1.5 * call.calls) / mostCalls}
              marker-end={`url(#${tone}-head)`}
              {...pointable(key)}
            />
          ))}
          {drawn.map(({ key, label, call, classes }) => (
            <text key={key} class={`label ${classes}`} {...label} {...pointable(key)}>
              {call.errors > 0
                ? names.someFailed(formatCount(call.errors))
                : formatDuration(1_000 * call.p99_ms)}
            </text>
          ))}
          {boxes.map(({ name, text, x, y, width }) => (
            <g
              key={name}
              class={`${down.includes(name) ? 'down' : ''} ${fading(({ from, to }) => from === name || to === name)}`}
              {...pointable(name)}
            >
              <title>{name}</title>
              <rect x={x - width / 2} y={y - BOX_HEIGHT / 2} width={width} height={BOX_HEIGHT} rx="8" />
              <text x={x} y={y}>
                {text}
              </text>
            </g>
          ))}
        </svg>
      </div>
      <p class="footnote graph-note">
        {names.legend} {calls.length > ARROWS_MAX && names.busiestOnly(ARROWS_MAX)}
      </p>
    </>
  )
}
