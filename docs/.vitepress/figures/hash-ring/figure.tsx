import type { JSX } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import { CountField } from '../common/count-field.tsx'
import type { FigureProps } from '../common/language.ts'
import { Circle, colourOf } from './circle.tsx'
import { lookUp, nameOf, type Resize, viewRing } from './ring-view.ts'
import { texts } from './text.ts'
import './hash-ring.css'

const NODES_MIN = 2
/** The theme has six colours. */
const NODES_MAX = 6
const COPIES_MAX = 3
/** The slider's stops. The last is the default of `hashRing`. */
const VIRTUAL_NODES = [1, 2, 3, 5, 10, 20, 50, 100, 150]

const percent = (fraction: number): string => `${Math.round(100 * fraction)}%`

/** A key's lookup on `hashRing`, the balance of its nodes, and the keys that move when one joins or leaves. */
export function Figure({ language }: FigureProps): JSX.Element {
  const text = texts[language]
  const [resize, setResize] = useState<Resize>({ before: 2, after: 3 })
  const [virtualNodes, setVirtualNodes] = useState(1)
  const [key, setKey] = useState('user-7')
  const [wantedCopies, setCopies] = useState(2)
  const copiesMax = Math.min(COPIES_MAX, resize.after)
  const copies = Math.min(wantedCopies, copiesMax)
  const view = useMemo(() => viewRing(resize, virtualNodes), [resize, virtualNodes])
  const lookup = lookUp(view, key, copies)
  const [owner, ...others] = lookup.replicas.map(({ node }) => nameOf(node))

  function resizeTo(after: number): { 'aria-disabled': boolean; onClick: () => void } {
    const isAllowed = after >= NODES_MIN && after <= NODES_MAX
    // A button with `disabled` would lose the keyboard's focus.
    return {
      'aria-disabled': !isAllowed,
      onClick: () => isAllowed && setResize({ before: resize.after, after }),
    }
  }

  return (
    <div class="ring-figure">
      <div class="ring-lookup">
        <div class="ring-key">
          <label>
            <span class="figure-note">{text.key}</span>
            <input
              class="figure-field"
              value={key}
              autocapitalize="off"
              spellcheck={false}
              onInput={(event) => setKey(event.currentTarget.value)}
            />
          </label>
          <button type="button" class="figure-button" onClick={() => setKey(nextKey(key))}>
            {text.nextKey}
          </button>
          <CountField label={text.copies} value={copies} max={copiesMax} onChange={setCopies} />
        </div>
        <div class="ring-circle">
          <Circle points={view.points} lookup={lookup} />
          <div class="ring-centre" aria-hidden="true">
            <span>◆ {key}</span>
            <strong style={colourOf(lookup.replicas[0]!.node)}>{owner}</strong>
            <span class="figure-note">{others.length > 0 && `+ ${others.join(', ')}`}</span>
          </div>
        </div>
      </div>
      <div class="figure-verdict ring-walked" role="status">
        {text.walk(owner!, others, lookup.skipped)}
      </div>
      <div class="ring-balance">
        <label>
          <span>
            {text.virtualNodes} <b>{virtualNodes}</b>
          </span>
          <input
            type="range"
            max={VIRTUAL_NODES.length - 1}
            value={VIRTUAL_NODES.indexOf(virtualNodes)}
            aria-label={text.virtualNodes}
            aria-valuetext={String(virtualNodes)}
            onInput={(event) => setVirtualNodes(VIRTUAL_NODES[event.currentTarget.valueAsNumber]!)}
          />
        </label>
        <Shares shares={view.shares} />
        <div class="figure-note">{text.shares}</div>
      </div>
      <div class="ring-resize">
        <div class="figure-row">
          <button type="button" class="figure-button primary" {...resizeTo(resize.after + 1)}>
            {text.add}
          </button>
          <button type="button" class="figure-button" {...resizeTo(resize.after - 1)}>
            {text.remove}
          </button>
        </div>
        <div class="ring-moves" role="status">
          <span class="figure-note">{text.moved(resize)}</span>
          <Moved method="hashRing" fraction={view.moved.ring} />
          <Moved method="hash % n" fraction={view.moved.modulo} />
        </div>
      </div>
    </div>
  )
}

/** Counts up the number at the end of a key, or appends one. */
const nextKey = (key: string): string => key.replace(/\d*$/, (digits) => String(BigInt(digits) + 1n))

/** A column for each node, and a line at the height of an even share. */
function Shares({ shares }: { readonly shares: readonly number[] }): JSX.Element {
  // The scale changes only for a node with over twice its share, so the columns visibly level out.
  const top = Math.max(2 / shares.length, ...shares)
  return (
    <div class="ring-shares" style={{ '--even': 1 / shares.length / top }}>
      {shares.map((share, index) => (
        <div key={nameOf(index + 1)} style={{ ...colourOf(index + 1), '--share': share / top }}>
          <span>{nameOf(index + 1)}</span>
          <b>{percent(share)}</b>
        </div>
      ))}
    </div>
  )
}

function Moved({ method, fraction }: { readonly method: string; readonly fraction: number }): JSX.Element {
  return (
    <div class="ring-moved" style={{ '--share': fraction }}>
      <span>{method}</span>
      <i />
      <b>{percent(fraction)}</b>
    </div>
  )
}
