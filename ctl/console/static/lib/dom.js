// Virtual nodes, and the smallest change of the document that shows them. A view draws itself anew with each answer of the API; what
// did not change keeps its focus, its selection and its place on the screen.

import { asText, inOrder } from './json.js';

const SVG = 'http://www.w3.org/2000/svg';
const DRAWN = Symbol('drawn'); // on an element: the virtual nodes that are its children, each with its DOM node
const HANDLERS = Symbol('handlers');
// Only h sets this. JSON cannot make a symbol, so no table from a client is ever taken for an element.
const ELEMENT = Symbol('element');

// h describes an element. Children may be nested lists; null, undefined, false and '' are nothing; all else that h did not make is text.
// Properties: `key` tells siblings apart, `on…` are event handlers, `style` is an object, `ref` is called with a new element.
// A custom element (its tag has a dash) gets its properties as JavaScript properties, and draws its own children.
export function h(tag, props, ...children) {
  props ??= {};
  return { [ELEMENT]: true, tag, props, key: props.key, children: children.flat(Infinity).filter(isSomething).map(toNode) };
}

const isSomething = (c) => c !== null && c !== undefined && c !== false && c !== '';
const toNode = (c) => (c[ELEMENT] ? c : { text: inOrder(asText(c)) });

// draw makes nodes the children of an element.
export function draw(parent, ...nodes) {
  patch(parent, nodes.flat(Infinity).filter(isSomething).map(toNode));
}

function patch(parent, next) {
  const old = parent[DRAWN] ?? [];
  const keyed = new Map(old.filter((o) => o.node.key !== undefined).map((o) => [o.node.key, o]));
  const others = old.filter((o) => o.node.key === undefined);
  const kept = new Set();
  const drawn = next.map((node) => {
    const before = node.key === undefined ? others.shift() : keyed.get(node.key);
    if (before && !kept.has(before) && before.node.tag === node.tag) {
      kept.add(before);
      change(before.dom, before.node, node);
      return { node, dom: before.dom };
    }
    return { node, dom: create(node, parent.namespaceURI) };
  });
  for (const o of old) {
    if (!kept.has(o)) o.dom.remove();
  }
  let place = parent.firstChild;
  for (const { dom } of drawn) {
    if (dom === place) place = place.nextSibling;
    else parent.insertBefore(dom, place);
  }
  parent[DRAWN] = drawn;
}

function create(node, namespace) {
  if (node.tag === undefined) return document.createTextNode(node.text);
  const isSVG = node.tag === 'svg' || (namespace === SVG && node.tag !== 'foreignObject');
  const dom = isSVG ? document.createElementNS(SVG, node.tag) : document.createElement(node.tag);
  setProps(dom, {}, node.props);
  if (!node.tag.includes('-')) patch(dom, node.children);
  // A selection is made of options that must be there first.
  if (node.tag === 'select' && 'value' in node.props) dom.value = node.props.value;
  node.props.ref?.(dom);
  return dom;
}

function change(dom, old, node) {
  if (node.tag === undefined) {
    if (old.text !== node.text) dom.data = node.text;
    return;
  }
  // A selection keeps its value when its options change places, and its new value may be a new option.
  const selected = node.tag === 'select' && dom.value;
  if (!node.tag.includes('-')) patch(dom, node.children);
  if (node.tag === 'select' && dom.value !== selected && node.children.some((option) => option.props?.value === selected)) dom.value = selected;
  setProps(dom, old.props, node.props);
}

function setProps(dom, old, props) {
  for (const name in old) {
    if (!(name in props)) setProp(dom, name, undefined, old[name]);
  }
  for (const name in props) {
    if (props[name] !== old[name]) setProp(dom, name, props[name], old[name]);
  }
}

function setProp(dom, name, value, old) {
  if (name === 'key' || name === 'ref') return;
  if (name.startsWith('on')) return setHandler(dom, name.slice(2), value);
  if (name === 'style') return setStyle(dom, value ?? {}, old ?? {});
  if (dom.localName.includes('-') && name !== 'class' && name !== 'id') {
    dom[name] = value;
    return;
  }
  // What the user has changed since is the user's: these are set only when the page's own value changes.
  if (name === 'value' || name === 'checked' || name === 'selected' || name === 'open') {
    dom[name] = value ?? (name === 'value' ? '' : false);
    return;
  }
  if (value === undefined || value === null || value === false) dom.removeAttribute(name);
  else dom.setAttribute(name, value === true ? '' : value);
}

function setHandler(dom, type, handler) {
  dom[HANDLERS] ??= {};
  if (!(type in dom[HANDLERS])) dom.addEventListener(type, (event) => dom[HANDLERS][type]?.(event));
  dom[HANDLERS][type] = handler;
}

function setStyle(dom, style, old) {
  for (const name in old) {
    if (!(name in style)) dom.style.removeProperty(name);
  }
  for (const name in style) {
    if (style[name] !== old[name]) dom.style.setProperty(name, style[name]);
  }
}
