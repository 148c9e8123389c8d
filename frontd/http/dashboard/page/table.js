// A table that can be sorted, and shows many rows in pages. Where its columns do not fit side by
// side, each row becomes a block of labelled values.
import { button, h, patch, shown } from "./dom.js";
import { count } from "./format.js";

const SHORT_MAX = 11; // characters of a value that shares its line in a block
const NATURAL = new Intl.Collator("en", { numeric: true }); // _p2 comes before _p10

/**
 * `value` is what the column is sorted by. With `format`, it is a number.
 * @template T
 * @typedef {object} Column
 * @property {string} title
 * @property {(row: T) => string | Maybe} [value]
 * @property {(value: Maybe) => string} [format]
 * @property {(row: T) => import("./dom.js").Child} [cell] shown instead of the value
 */

/** @template T @typedef {[T][T extends any ? 0 : never]} Given tsc does not infer T from this */

/** @template T */
export class Table {
  element = h("div", { class: "table" });
  /** @type {T[]} */
  #rows = [];
  #page = 0;
  #width = 0;

  /**
   * @param {string} empty the text for a table without rows
   * @param {Column<Given<T>>[]} columns
   * @param {object} options
   * @param {string} [options.sort] the title of a column
   * @param {number} [options.size] the number of rows on a page
   * @param {(row: Given<T>) => string} [options.section] the title that groups a row with others
   * @param {(row: Given<T>) => string} [options.key] identifies a row that has buttons
   */
  constructor(empty, columns, { sort = "", size = 50, section, key } = {}) {
    this.empty = empty;
    this.columns = /** @type {Column<T>[]} */ (columns);
    this.size = size;
    this.section = /** @type {((row: T) => string) | undefined} */ (section);
    this.key = /** @type {((row: T) => string) | undefined} */ (key);
    this.sorted = this.columns.find((column) => column.title === sort);
    this.descending = this.sorted?.format !== undefined;
    new ResizeObserver(() => requestAnimationFrame(() => this.#fit())).observe(this.element);
  }

  /** Only another width ends the stacking, so that the page does not jump with each refresh. */
  #fit() {
    const { classList, clientWidth } = this.element;
    if (clientWidth !== this.#width) classList.remove("stacked");
    this.#width = clientWidth;
    if (this.element.scrollWidth > clientWidth) classList.add("stacked");
  }

  /** @param {T[]} rows */
  show(rows = this.#rows) {
    this.#rows = rows;
    this.#page = Math.max(0, Math.min(this.#page, Math.ceil(rows.length / this.size) - 1));
    const first = this.#page * this.size;
    const page = this.#inSections().slice(first, first + this.size);
    if (rows.length === 0) return patch(this.element, h("p", { class: "empty" }, this.empty));
    patch(this.element,
      h("table", {},
        h("thead", {}, h("tr", {}, ...this.columns.map((column) => this.#head(column)))),
        h("tbody", {}, ...page.flatMap((row, i) => [this.#title(row, page[i - 1]),
          h("tr", { "data-key": this.key?.(row) },
            ...this.columns.map((column) => this.#cell(column, row)))]))),
      rows.length > this.size && h("div", { class: "pager" },
        h("span", {},
          `${count(first + 1)}–${count(first + page.length)} of ${count(rows.length)}`),
        this.#turn("Previous", -1, first === 0),
        this.#turn("Next", 1, first + page.length === rows.length)));
    this.#fit();
  }

  #inSections() {
    const { section } = this;
    if (section === undefined) return this.#inOrder();
    return this.#inOrder().map((row) => ({ row, title: section(row) }))
      .sort((a, b) => NATURAL.compare(a.title, b.title)).map(({ row }) => row);
  }

  /** @param {T} row @param {T | undefined} above */
  #title(row, above) {
    const title = this.section?.(row);
    return title && (above === undefined || title !== this.section?.(above)) &&
      h("tr", { class: "section" },
        h("td", { colspan: this.columns.length, class: "long" }, title));
  }

  /** Unknown values come last. */
  #inOrder() {
    const value = this.sorted?.value;
    if (value === undefined) return this.#rows;
    const sign = this.descending ? -1 : 1;
    return [...this.#rows].sort((one, other) => {
      const [a, b] = [value(one) ?? null, value(other) ?? null];
      if (a === null || b === null) return Number(a === null) - Number(b === null);
      if (typeof a === "string" && typeof b === "string") return sign * NATURAL.compare(a, b);
      return a === b ? 0 : a < b ? -sign : sign;
    });
  }

  /** @param {Column<T>} column */
  #style(column) {
    return column.format ? "number" : undefined;
  }

  /** @param {Column<T>} column */
  #head(column) {
    const order = column === this.sorted && (this.descending ? "descending" : "ascending");
    const sort = () => {
      this.descending = column === this.sorted ? !this.descending : column.format !== undefined;
      this.sorted = column;
      this.#page = 0;
      this.show();
    };
    return h("th", { scope: "col", class: this.#style(column), "aria-sort": order },
      column.value ? button(column.title, sort) : column.title);
  }

  /** @param {Column<T>} column @param {T} row */
  #cell(column, row) {
    const value = column.value?.(row);
    const text = column.format?.(typeof value === "string" ? undefined : value) ?? value ?? "";
    const cell = h("td", { class: this.#style(column), "data-title": column.title },
      shown(column.cell ? column.cell(row) : String(text)));
    if ((cell.textContent ?? "").length > SHORT_MAX) cell.classList.add("long");
    return cell;
  }

  /** @param {string} label @param {number} step @param {boolean} isEnd */
  #turn(label, step, isEnd) {
    const turn = button(label, () => {
      this.#page += step;
      this.show();
    });
    turn.disabled = isEnd;
    return turn;
  }
}
