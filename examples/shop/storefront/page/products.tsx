import { type Signal, signal, useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import type { ListedProduct, ProductPage } from '../../catalogue/catalogue-service.ts'
import { Notice } from './action.tsx'
import { call, poll, settings } from './api.ts'
import { language, text } from './language.ts'
import { ProductForm } from './product-form.tsx'
import { changeCart } from './visitor.ts'

const query = signal('')
const category = signal('')
const sort = signal('cheapest')

/** Every product that a search has returned, because the cart also needs those that the current search hides. */
export const knownProducts = signal<ReadonlyMap<string, ListedProduct>>(new Map())

export const nameOf = (sku: string): string => knownProducts.value.get(sku)?.name[language.value] ?? sku

const found = poll(async () => {
  const search = new URLSearchParams({ q: query.value, sort: sort.value })
  if (category.value !== '') search.set('category', category.value)
  let page = await call<ProductPage>('GET', `/products?${search}`)
  while (page.next !== undefined) {
    search.set('after', page.next)
    const { products, next, missing } = await call<ProductPage>('GET', `/products?${search}`)
    page = { products: [...page.products, ...products], next, missing: [...page.missing, ...missing] }
  }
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
  const { products: words, stale } = text.value
  const page = found.data.value
  const edited = useSignal<ListedProduct | 'new'>()
  const canEdit = settings.token !== undefined

  function showSaved(): void {
    // The newest product comes first, so the visitor sees the one that they have added.
    if (edited.value === 'new') [query.value, category.value, sort.value] = ['', '', 'newest']
    void found.refresh()
  }

  return (
    <section class="wide" aria-label={words.title}>
      <div class="heading">
        <h2>{words.title}</h2>
        <select
          aria-label={words.sort}
          value={sort.value}
          onChange={(event) => search(sort, event.currentTarget.value)}
        >
          <option value="cheapest">{words.cheapest}</option>
          <option value="newest">{words.newest}</option>
        </select>
        <select
          aria-label={words.category}
          value={category.value}
          onChange={(event) => search(category, event.currentTarget.value)}
        >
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
          value={query.value}
          onInput={(event) => search(query, event.currentTarget.value)}
        />
        {canEdit && (
          <button type="button" onClick={() => (edited.value = 'new')}>
            {words.create}
          </button>
        )}
      </div>
      <ul class="products">
        {page?.products.map((product) => (
          <ProductCard
            key={product.sku}
            product={product}
            onEdit={canEdit ? () => (edited.value = product) : undefined}
          />
        ))}
      </ul>
      {edited.value && (
        <ProductForm
          product={edited.value === 'new' ? undefined : edited.value}
          onSaved={showSaved}
          onClose={() => (edited.value = undefined)}
        />
      )}
      {page?.products.length === 0 && <p class="quiet">{words.none}</p>}
      {page !== undefined && page.missing.length > 0 && <p class="notice">{words.partial}</p>}
      <Notice summary={stale} detail={found.error.value} />
    </section>
  )
}

function ProductCard({
  product,
  onEdit,
}: {
  product: ListedProduct
  onEdit: (() => void) | undefined
}): VNode {
  const { products: words, coins } = text.value
  const { sku, price, available } = product
  return (
    <li data-category={sku.split('/')[0]}>
      <strong>{nameOf(sku)}</strong>
      <button
        type="button"
        class="round"
        aria-label={words.add(nameOf(sku))}
        onClick={() => changeCart(sku, 1)}
      >
        +
      </button>
      <small>
        {coins(price)} · {words.left(available)}
      </small>
      {onEdit && (
        <button type="button" class="link" aria-label={words.editNamed(nameOf(sku))} onClick={onEdit}>
          {words.edit}
        </button>
      )}
    </li>
  )
}
