// Where the regions and their links lie on a map of a given size.

export class Geography {
  /** `margin`: the room that the outermost regions need at the `side`, the `top` and the `bottom`. */
  constructor(regions, width, height, margin) {
    const range = (key) => {
      const values = regions.map((region) => region[key]);
      return [Math.min(...values), Math.max(...values)];
    };
    const [west, east] = range("longitude");
    const [south, north] = range("latitude");
    this.x = (longitude) => margin.side + ((longitude - west) / (east - west || 1)) * (width - 2 * margin.side);
    this.y = (latitude) =>
      margin.top + ((north - latitude) / (north - south || 1)) * (height - margin.top - margin.bottom);
    this.places = new Map(
      regions.map(({ name, longitude, latitude }) => [name, [this.x(longitude), this.y(latitude)]]),
    );
    this.northmost = regions.find(({ latitude }) => latitude === north).name;
  }

  /** The path of the continents. Each outline has alternating longitudes and latitudes. */
  coast(outlines) {
    const point = (value, index) => (index % 2 ? this.y(value) : this.x(value)).toFixed(1);
    return outlines.map((outline) => `M${outline.map(point).join(" ")}Z`).join("");
  }

  distance(source, target) {
    const [fromX, fromY] = this.places.get(source);
    const [toX, toY] = this.places.get(target);
    return Math.hypot(toX - fromX, toY - fromY);
  }

  /** The control point of one direction. The two directions bend apart, and links that pass the north bend south. */
  #bend(source, target) {
    const [fromX, fromY] = this.places.get(source);
    const [toX, toY] = this.places.get(target);
    const length = this.distance(source, target) || 1;
    const arch = [source, target].includes(this.northmost) ? -0.06 * length : 0.05 * length;
    const apart = 18 / length;
    return [(fromX + toX) / 2 + (toY - fromY) * apart, (fromY + toY) / 2 - (toX - fromX) * apart + arch];
  }

  curve(source, target) {
    return `M${this.places.get(source)} Q${this.#bend(source, target)} ${this.places.get(target)}`;
  }

  /** The point after this share of the way. */
  along(source, target, share) {
    const from = this.places.get(source);
    const bend = this.#bend(source, target);
    const to = this.places.get(target);
    const rest = 1 - share;
    return [0, 1].map((axis) => rest * rest * from[axis] + 2 * rest * share * bend[axis] + share * share * to[axis]);
  }

  /** The point between the two directions of a link, after this share of the way. */
  between(one, other, share) {
    const back = this.along(other, one, 1 - share);
    return this.along(one, other, share).map((value, axis) => (value + back[axis]) / 2);
  }
}
