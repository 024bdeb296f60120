import { type Signal, signal } from '@preact/signals'
import type { VNode } from 'preact'
import type { ListedProduct, ProductPage } from '../../catalogue/catalogue-service.ts'
import { Notice } from './action.tsx'
import { call, poll } from './api.ts'
import { language, text } from './language.ts'
import { changeCart } from './visitor.ts'

const query = signal('')
const category = signal('')

/** Every product that a search has returned, because the cart also needs those that the current search hides. */
export const knownProducts = signal<ReadonlyMap<string, ListedProduct>>(new Map())

export const nameOf = (sku: string): string => knownProducts.value.get(sku)?.name[language.value] ?? sku

const found = poll(async () => {
  const search = new URLSearchParams({ q: query.value })
  if (category.value !== '') search.set('category', category.value)
  const page = await call<ProductPage>('GET', `/products?${search}`)
  const known = new Map(knownProducts.value)
  for (const product of page.products) known.set(product.sku, product)
  knownProducts.value = known
  return page
}, 4_000)

function search(field: Signal<string>, value: string): void {
  field.value = value
  void found.refresh()
}

export function Products(): VNode {
  const { products: words, coins, stale } = text.value
  const page = found.data.value
  return (
    <section class="wide" aria-label={words.title}>
      <div class="heading">
        <h2>{words.title}</h2>
        <select aria-label={words.category} onChange={(event) => search(category, event.currentTarget.value)}>
          <option value="">{words.all}</option>
          {Object.entries(words.categories).map(([id, name]) => (
            <option key={id} value={id}>
              {name}
            </option>
          ))}
        </select>
        <input
          type="search"
          maxLength={100}
          aria-label={words.search}
          placeholder={words.search}
          onInput={(event) => search(query, event.currentTarget.value)}
        />
      </div>
      <ul class="products">
        {page?.products.map(({ sku, price, available }) => (
          <li key={sku} data-category={sku.split('/')[0]}>
            <div>
              <strong>{nameOf(sku)}</strong>
              <small>
                {coins(price)} · {words.left(available)}
              </small>
            </div>
            <button
              type="button"
              class="round"
              aria-label={words.add(nameOf(sku))}
              onClick={() => changeCart(sku, 1)}
            >
              +
            </button>
          </li>
        ))}
      </ul>
      {page?.products.length === 0 && <p class="quiet">{words.none}</p>}
      {page !== undefined && page.missing.length > 0 && <p class="notice">{words.partial}</p>}
      <Notice summary={stale} detail={found.error.value} />
    </section>
  )
}
