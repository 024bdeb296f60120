import type { Theme } from 'vitepress'
import DefaultTheme from 'vitepress/theme'
import { h } from 'vue'
import { LanguageSwitch } from './language-switch.ts'
import { LiveFigure } from './live-figure.ts'
import { useMovedSections } from './moved-sections.ts'
import './style.css'
import './home.css'
import './figure.css'

export default {
  extends: DefaultTheme,
  Layout: () => h(DefaultTheme.Layout, null, { 'nav-bar-content-after': () => h(LanguageSwitch) }),
  setup: useMovedSections,
  enhanceApp({ app }) {
    app.component('LiveFigure', LiveFigure)
  },
} satisfies Theme
